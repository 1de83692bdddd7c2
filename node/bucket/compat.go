// Package bucket keeps the names of release 33c290f for programs that were written against it.
// New code imports osteon/erasure/bucket.
package bucket

import "osteon/erasure/bucket"

type Bucket = bucket.Bucket
type Config = bucket.Config

var ErrConfig = bucket.ErrConfig
var ErrNotFound = bucket.ErrNotFound

type File = bucket.File
type Object = bucket.Object

func Open(cfg Config) (*Bucket, error) { return bucket.Open(cfg) }
