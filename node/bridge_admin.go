package node

import "osteon/node/admin"

type AEAdd = admin.AEAdd
type AELog = admin.AELog
type AELogNode = admin.AELogNode
type AETest = admin.AETest
type Admin = admin.Client
type Answer = admin.Answer
type CA = admin.CA
type CAAdd = admin.CAAdd
type CommitmentLine = admin.CommitmentLine
type Correction = admin.Correction
type CorrectionPreview = admin.CorrectionPreview
type CorrectionRequest = admin.CorrectionRequest

func Dial(dir string) *Admin { return admin.Dial(dir) }

var ErrOlderNode = admin.ErrOlderNode

type FetchRequest = admin.FetchRequest
type FindRequest = admin.FindRequest

type HTTPToken = admin.HTTPToken
type HTTPTokenRequest = admin.HTTPTokenRequest
type ListedAE = admin.ListedAE
type NewHTTPToken = admin.NewHTTPToken
type OwedStudy = admin.OwedStudy
type Patient = admin.Patient
type PatientFilter = admin.PatientFilter
type PatientList = admin.PatientList
type PerformedLine = admin.PerformedLine
type Question = admin.Question
type RemoteStudy = admin.RemoteStudy
type RemovalRequest = admin.RemovalRequest
type Request = admin.Request
type RequestAnswer = admin.RequestAnswer
type RequestRecord = admin.RequestRecord
type RetentionChange = admin.RetentionChange
type RetentionEffect = admin.RetentionEffect
type Safeguards = admin.Safeguards
type SiteTimezone = admin.SiteTimezone

const SourceFile = admin.SourceFile
const SourceRing = admin.SourceRing

type StateReport = admin.StateReport
type StudyFilter = admin.StudyFilter
type StudyLine = admin.StudyLine
type StudyList = admin.StudyList
type TokenResult = admin.TokenResult
type WarmRequest = admin.WarmRequest
type WarmStudy = admin.WarmStudy
type WorklistFetch = admin.WorklistFetch
type WorklistLine = admin.WorklistLine
type WorklistSource = admin.WorklistSource
