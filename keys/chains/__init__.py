"""The families of chains: all that differs between them when a message is read, judged and put into words."""
