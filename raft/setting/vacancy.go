package setting

// EditionVacancies is the edition that Vacancies needs.
const EditionVacancies = 7

// Vacancies lists the nodes that were removed in order to be replaced, by node ID. An entry stays
// when its place is filled.
var Vacancies = Family[Vacancy]{"site/vacancy/", record[Vacancy]()}

// A Vacancy keeps a removed node's place until another data node joins its site.
type Vacancy struct {
	Version int `json:"version"`
	// Joined is how many data nodes had ever joined the site at the time of the removal. It leaves out
	// those that are known to have joined after the node went down.
	Joined int `json:"joined"`
}
