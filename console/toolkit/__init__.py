"""The parts that several pages use: base classes, labels, sentences, drawings and the form of a decision."""
