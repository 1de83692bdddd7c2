package dicomsvc

import (
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/workflow"
)

// Curation returns the service that corrects, rejects and deletes.
func (a *Archive) Curation() *curate.Service { return a.curateService }

// Queries returns the service that searches the catalog.
func (a *Archive) Queries() *query.Service { return a.queryService }

// Retrieval returns the service that reads instances.
func (a *Archive) Retrieval() *retrieve.Service { return a.retrieveService }

// Workflow returns the service for worklists, performed steps and workitems.
func (a *Archive) Workflow() *workflow.Service { return a.workflowService }
