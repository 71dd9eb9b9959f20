"""The list of the payments of all chains. A signature only appends a note, which is later merged into its row."""
