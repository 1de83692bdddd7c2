package node

import "osteon/node/gossip"

func BucketFree(b uint8) int64 { return gossip.BucketFree(b) }

type DiskRoom = gossip.DiskRoom

func FreeBucket(free int64) uint8 { return gossip.FreeBucket(free) }

type Gossip = gossip.Gossip

const GossipChanged = gossip.Changed

type GossipConfig = gossip.Config

const GossipDown = gossip.Down

type GossipEvent = gossip.Event
type GossipEventKind = gossip.EventKind
type GossipInfo = gossip.Info
type GossipMember = gossip.Member

const GossipUp = gossip.Up

func OpenGossip(cfg GossipConfig) (*Gossip, error) { return gossip.Open(cfg) }

const gossipDisksMax = gossip.DisksMax
