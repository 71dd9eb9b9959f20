"""The console's pages. They show rows, and call services to change them."""
