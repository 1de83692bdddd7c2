package node

import "osteon/node/safety"

type DrillReport = safety.DrillReport
type DrillFailure = safety.DrillFailure
type DrillRequest = safety.DrillRequest
type DurabilityReport = safety.DurabilityReport
type Assumed = safety.Assumed
type DurabilityGroup = safety.DurabilityGroup
type DutyRequest = safety.DutyRequest
type DutyResult = safety.DutyResult
type Holdings = safety.Holdings
type Preflight = safety.Preflight
type SurvivePolicy = safety.SurvivePolicy
type SurviveEffect = safety.SurviveEffect
type SurviveReport = safety.SurviveReport
type StoredClass = safety.StoredClass
type WeakStudy = safety.WeakStudy
type Survival = safety.Survival
type WhatIfReport = safety.WhatIfReport
type Amount = safety.Amount

const SurviveUnknown = safety.SurviveUnknown
