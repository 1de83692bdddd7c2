package node

import "osteon/node/health"

type Status = health.Status
type Endpoints = health.Endpoints
type NodeStatus = health.NodeStatus
type StudyReport = health.StudyReport
type VersionReport = health.VersionReport
type PackReport = health.PackReport
type ShardReport = health.ShardReport
type VerifyReport = health.VerifyReport
type Health = health.Health
type Finding = health.Finding
type Checkup = health.Checkup
type Job = health.Job
type CopyReport = health.CopyReport

const HealthGood = health.HealthGood
const HealthWarn = health.HealthWarn
const HealthBad = health.HealthBad
const HealthUnknown = health.HealthUnknown
