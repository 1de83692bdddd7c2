package dicomsvc

import "osteon/dicomsvc/access"

type Action = access.Action
type Policy = access.Policy
type Directory = access.Directory

const ActionStore = access.Store
const ActionQuery = access.Query
const ActionRetrieve = access.Retrieve
const ActionCommit = access.Commit
const ActionWorklist = access.Worklist
const ActionMPPS = access.MPPS
const ActionSchedule = access.Schedule
const ActionPerform = access.Perform
const ActionAdmin = access.Admin
const ActionReject = access.Reject
const ActionRestore = access.Restore
const ActionDelete = access.Delete
const ActionReadmit = access.Readmit
const ActionHold = access.Hold
const ActionErase = access.Erase
