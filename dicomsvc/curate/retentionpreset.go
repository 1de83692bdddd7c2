package curate

// RetentionPreset is a set of rules for one jurisdiction, with the sources that it was made from. It is no legal advice: laws change, and others
// may ask for longer.
type RetentionPreset struct {
	Name    string          `json:"name"`
	Where   string          `json:"where"`
	Rules   []RetentionRule `json:"rules"`
	Sources []LegalSource   `json:"sources"`
	// Look says what the rules cannot see.
	Look string `json:"look"`
}

// LegalSource is a provision and where its text, or an account of it, was read on 2026-12-23.
type LegalSource struct {
	Says string `json:"says"`
	URL  string `json:"url"`
}

// retentionPresets has what could be confirmed from a source. Where a provision depends on what images do not tell, the longest time counts.
var retentionPresets = []RetentionPreset{
	{
		Name: "at", Where: "Austria",
		Rules: []RetentionRule{{Name: "at-images", Years: 30, LastVisit: true}},
		Sources: []LegalSource{
			{"Ärztekammer für Kärnten, of ÄrzteG § 51: doctors keep their records for at least 10 years, hospitals theirs for at least 30", "https://aekktn.at/rechtliches/arztundrecht/aufklaerungspflicht/dokumentation"},
			{"Recht der Medizin 2002, of ÄrzteG § 51 (3) and KAG § 10 (1): X-ray and ultrasound images at least 10 years", "https://certexternal-www.360.lexisnexis.at/d/z_rdm_2002_5_lexunited_at_Manz_RdM_2002_2b10d6b231"},
		},
		Look: "The archive does not see visits without images, nor whether a practice or a hospital made them: a practice may set 10 years, and so may a hospital where its state's law asks for no more. Some public hospitals must offer their records to the state's archive before they delete.",
	},
	{
		Name: "ch", Where: "Switzerland",
		Rules: []RetentionRule{{Name: "ch-images", Years: 20, LastVisit: true}},
		Sources: []LegalSource{
			{"Code of the medical association FMH: at least 20 years after the last entry", "https://www.360core.ch/de/software-solutions/swiss-audit-proof-digital-document-archive/medical-records"},
			{"FMH, 2018: 20 years, because claims for injuries may come so late since 2020 (OR art. 128a)", "https://saez.ch/article/doi/saez.2018.17423"},
		},
		Look: "The archive does not see entries without images. Hospitals with a mandate of their canton follow its law, which may ask for longer.",
	},
	{
		Name: "de", Where: "Germany",
		Rules: append([]RetentionRule{{Name: "de-images", Years: 10, LastVisit: true, UntilAge: 28}}, treatments("de", 30)...),
		Sources: []LegalSource{
			{"StrlSchG § 85 (2): images of examinations 10 years, of minors until the 28th birthday; of treatments 30 years", "https://www.buzer.de/85_StrlSchG_Strahlenschutzgesetz.htm"},
			{"BGB § 630f (3): the patient's record 10 years after the end of the treatment", "http://www.dkgev.de/dkg.php/cat/133/aid/12163/title/Umgang_mit_Patientenakten_im_Falle_der_Schliessung_eines_Krankenhauses"},
		},
		Look: "The modality does not tell a radionuclide therapy from an examination in nuclear medicine, so all NM and PT studies are kept for 30 years. Other treatments with radiation, such as a radioembolisation that is recorded only as XA or CT, count as an examination. Images for the planning of a radiotherapy that are in a study of their own do so too: hold such studies, or set more years. The hospitals' association advises 30 years for all records, because claims may come so late.",
	},
	{
		Name: "england", Where: "England, NHS",
		Rules: []RetentionRule{{Name: "england-images", Years: 30, LastVisit: true}},
		Sources: []LegalSource{
			{"Records Management Code of Practice 2021: records of oncology 30 years from the diagnosis, and the whole record where they are part of it", "https://www.rcr.ac.uk/posts/statement-retention-oncology-records-0"},
			{"Royal College of Radiologists, 2025: all images 30 years after the patient was last seen; the Code's minimum is 8 years, for children until 25 or 26", "https://imaging.discoursehosting.net/t/record-retention-in-radiology-2025-guidelines-opinion/1687"},
		},
		Look: "The archive does not see visits without images. Records wanted by a public inquiry need a hold.",
	},
	{
		Name: "fr", Where: "France, hospitals",
		Rules: []RetentionRule{{Name: "fr-images", Years: 20, LastVisit: true, UntilAge: 28}},
		Sources: []LegalSource{
			{"Code de la santé publique R1112-7: 20 years from the last stay or consultation, at least until the 28th birthday", "https://french-business-law.com/french-legislation-art/article-r1112-7-of-the-french-public-health-code"},
		},
		Look: "The archive does not see visits without images. A claim suspends the time: hold the study. Public hospitals need the consent of the archive administration before they delete.",
	},
	{
		Name: "nl", Where: "Netherlands",
		Rules: []RetentionRule{{Name: "nl-images", Years: 20, LastVisit: true}},
		Sources: []LegalSource{
			{"BW 7:454 (3): 20 years from the last change of the record", "https://www.dirkzwager.nl/kennis/artikelen/wijzigingen-van-de-wgbo-per-1-januari-2020-2-verlenging-bewaartermijn-en-aanpassing-aanvangsdatum/"},
		},
		Look: "The archive does not see changes of the record without images. Good care may ask for longer.",
	},
	{
		Name: "us-mammography", Where: "USA, mammograms alone",
		Rules: []RetentionRule{{Name: "us-mammograms", Modality: "MG", Years: 10}},
		Sources: []LegalSource{
			{"21 CFR 900.12 (c)(4)(i), MQSA: 5 years, 10 where the facility makes no further mammograms of the patient, longer where a state says so", "http://metalquest.com/mammography.html"},
		},
		Look: "Look up the state's law. Everything else is kept for ever, since its time is a matter of the states.",
	},
}

// treatments returns a rule for each modality of a radiotherapy or a radionuclide therapy
// (PS3.3 §C.7.3.1.1.1).
func treatments(prefix string, years int) (rules []RetentionRule) {
	for _, modality := range []string{"RTDOSE", "RTIMAGE", "RTINTENT", "RTPLAN", "RTRAD", "RTRECORD", "RTSEGANN", "RTSTRUCT", "NM", "PT"} {
		rules = append(rules, RetentionRule{Name: prefix + "-" + modality, Modality: modality, Years: years, LastVisit: true})
	}
	return rules
}

// RetentionPresets returns the presets in the order of their names.
func RetentionPresets() []RetentionPreset { return retentionPresets }
