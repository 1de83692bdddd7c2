// Package admin is the admin API of a node, and its client. The API is JSON over HTTP on the Unix
// socket DIR/admin.sock. The HTTP port serves all of it under /api, with RFC 9457 errors and an
// OpenAPI document that is generated from the table, and a part of it under /admin.
//
// One table, in table.go, lists every route with its method, path, action, summary and handler.
// [Server.Routes] returns that table, with the Go types of each request and answer and the names of
// the query parameters.
//
//	server := admin.New(cfg)
//	server.Mount(mux, func(*http.Request) catalog.Principal { return admin.SocketCaller(self) })
//
//	status, err := admin.Dial(dir).Status(ctx)
//	remote, err := admin.DialURL("https://a1.example.org:8104", token, nil)
//
// # Permissions
//
// Every request passes one dispatcher. It names the caller, has the access.Guard authorize the
// route's action, and only then reads the body. A denied caller gets status 403, and the Guard
// records the denial. The routes use these actions:
//
//	observe   read the state of the ring; no patient data
//	operate   change nodes, disks and background work; no patient data
//	query     list studies and patients
//	retrieve  read instances
//	schedule  read and change the worklist
//	curate    correct, reject, delete and fetch studies, and see hidden ones
//	admin     manage keys, tokens, approvers, AEs and CAs
//
// The status and the reports of drills name the UIDs of objects that failed, and nothing else of
// them. A caller's view limits searches and retrievals, but not reports such as the one on a study.
//
// A service of the archive checks its own action as well. For example, a deletion needs both curate
// and delete, and a correction needs both curate and admin.
//
// A handler passes the caller to each operation, so the Raft log names the caller of a change. Work
// that a route only triggers, such as sealing, is proposed by the node that does it.
//
// # Adding a route
//
// Write the handler as a method of its subject's group, with the signature func(call) (A, error) or
// func(call, Q) (A, error). Add a row to the table, and a method to the [Client]. Never give an
// existing route a parameter that a node must not ignore: add a route, which an older node refuses
// with [ErrOlderNode].
//
// A handler that returns a slice is paged on request. One whose list may be too long to hold takes
// a page; see paged.
//
// The package holds no state and runs no loops. [Server] and [Client] are safe for concurrent use.
package admin
