package dicomsvc

import "osteon/dicomsvc/backlog"

func ConcernsOthers(class string) bool { return backlog.ConcernsOthers(class) }

var aboutStudy = backlog.AboutStudy
var errReadFailed = backlog.ErrReadFailed

const keyObjectSelection = backlog.KeyObjectSelection

var located = backlog.Located

const messageCommitment = backlog.MessageCommitment
const messagePerformed = backlog.MessagePerformed

var noteReason = backlog.NoteReason
var noted = backlog.Noted
var outlineOf = backlog.OutlineOf

const partnerOfferAfter = backlog.PartnerOfferAfter

type subject = backlog.Subject
