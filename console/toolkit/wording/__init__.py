"""The words and labels with which pages describe rules, events, parties and decisions."""
