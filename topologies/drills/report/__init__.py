"""The report of a drill: its journal, its JUnit file and its web page."""
