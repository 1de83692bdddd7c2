// Package gossip tells a node which other nodes are alive, and how much free space they have.
//
// Open starts a Gossip on a link. It runs memberlist over the link's datagrams and streams, so only
// holders of a ring certificate take part. What it reports is a hint: the catalog decides who is a
// member. Each node announces an Info about itself, and Config.Events hears of changes.
//
// Every message is checked against fixed limits before memberlist reads it. One mutex guards the
// table of members. Events are delivered outside that mutex and outside memberlist's own locks.
package gossip
