"""The making of recovery kits: enrolled custodians, plans of the kind `kit`, their sessions, and the stored files."""
