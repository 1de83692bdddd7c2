package dicomsvc

import "osteon/dicomsvc/curate"

type Answer = curate.Answer

const AnswerBoth = curate.AnswerBoth
const AnswerKeep = curate.AnswerKeep
const AnswerServe = curate.AnswerServe

type CorrectionEffect = curate.CorrectionEffect
type Decision = curate.Decision
type Difference = curate.Difference
type Expired = curate.Expired
type Hold = curate.Hold
type LegalSource = curate.LegalSource
type PatientSummary = curate.PatientSummary
type Removal = curate.Removal
type RetentionCount = curate.RetentionCount
type RetentionPreset = curate.RetentionPreset

func RetentionPresets() []RetentionPreset { return curate.RetentionPresets() }

type RetentionRule = curate.RetentionRule

func SummarizePatient(m *Match) PatientSummary { return curate.SummarizePatient(m) }

type SurviveCount = curate.SurviveCount
