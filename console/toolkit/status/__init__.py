"""The facts about progress and trouble that several pages show."""
