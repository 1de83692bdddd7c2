package node

import "osteon/node/listen"

// AdminSocket returns the path of the admin socket of the node in dir.
func AdminSocket(dir string) string { return listen.AdminSocket(dir) }
