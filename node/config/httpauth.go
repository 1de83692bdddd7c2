package config

const (
	// HTTPAuthFile, in a node's directory, makes http.auth default to true. The default belongs to
	// the directory because a container may have no configuration file, and its image gets replaced.
	HTTPAuthFile = "http-auth"
	// HTTPAuthText is the content of HTTPAuthFile.
	HTTPAuthText = "While this file exists, http.auth is true unless the configuration sets it.\n"
)
