package dicomsvc

import (
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/workflow"
)

const AllWorkitems = workflow.AllWorkitems

type AttributeFault = workflow.AttributeFault

const EventAssigned = workflow.EventAssigned
const EventCancelRequested = workflow.EventCancelRequested
const EventProgress = workflow.EventProgress
const EventState = workflow.EventState

type FetchedWorklist = workflow.FetchedWorklist

const FilteredWorkitems = workflow.FilteredWorkitems

func ParseWrittenJSON(text []byte) (*dicom.Dataset, error) { return workflow.ParseWrittenJSON(text) }

type PerformedLine = workflow.PerformedLine
type PerformedStep = workflow.PerformedStep

const StateCanceled = workflow.StateCanceled
const StateCompleted = workflow.StateCompleted
const StateInProgress = workflow.StateInProgress
const StateScheduled = workflow.StateScheduled

func TidyWritten(set *dicom.Dataset) error { return workflow.TidyWritten(set) }

const WorkitemAlreadyCanceled = workflow.WorkitemAlreadyCanceled
const WorkitemAlreadyCompleted = workflow.WorkitemAlreadyCompleted
const WorkitemClaimed = workflow.WorkitemClaimed
const WorkitemClass = workflow.WorkitemClass
const WorkitemCompleted = workflow.WorkitemCompleted

type WorkitemEvent = workflow.WorkitemEvent

const WorkitemFinal = workflow.WorkitemFinal
const WorkitemNotAppropriate = workflow.WorkitemNotAppropriate
const WorkitemNotInProgress = workflow.WorkitemNotInProgress
const WorkitemNotReady = workflow.WorkitemNotReady
const WorkitemNotRescheduled = workflow.WorkitemNotRescheduled
const WorkitemNotScheduled = workflow.WorkitemNotScheduled

type WorkitemStatus = workflow.WorkitemStatus

const WorkitemUnknown = workflow.WorkitemUnknown
const WorkitemWrongTransaction = workflow.WorkitemWrongTransaction

type WorklistItem = workflow.WorklistItem
