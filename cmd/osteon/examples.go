package main

import "strings"

// An example is a command line that help and the man pages show.
type example struct{ purpose, command string }

// exampleColumnsMax leaves room for the indentation of a man page in a terminal of 80 columns.
const exampleColumnsMax = 66

// lines breaks a long command before its flags, with backslashes, so that it can still be pasted.
func (e example) lines() []string {
	parts := strings.Split(e.command, " --")
	lines := []string{parts[0]}
	for _, flag := range parts[1:] {
		if last := &lines[len(lines)-1]; len(*last)+len(" --")+len(flag) <= exampleColumnsMax {
			*last += " --" + flag
		} else {
			*last += ` \`
			lines = append(lines, "    --"+flag)
		}
	}
	return lines
}

// examples holds the examples of each command, the most common use first. A test checks that every
// command has one and that each of them parses.
var examples = map[string][]example{
	"demo": {
		{"Try Osteon with generated studies. The ring keeps running afterwards.", "osteon demo"},
		{"Test it with the DICOM files in the directory images, then exit.", "osteon demo --once --from images"},
	},
	"audit list": {
		{"Show who has found, read or changed a study.", "osteon audit list --study 1.2.840.113619.2.55.3.1"},
		{"Export what one user did in the last week.", "osteon audit list --user alice --since 7d --csv"},
	},
	"audit verify": {
		{"Check the audit log at all nodes.", "osteon audit verify"},
	},
	"audit accept": {
		{"Explain a loss that osteon audit verify reports.", `osteon audit accept --reason "a2 was restored from a snapshot"`},
	},
	"audit retention": {
		{"Show how long audit records are kept.", "osteon audit retention"},
		{"Keep them for ten years.", "osteon audit retention --years 10"},
	},
	"setup": {
		{"Create a ring on this machine, as root.", "osteon setup --host pacs1.example.org --site north"},
		{"Add this machine to a ring. The console gives the whole line.", "osteon setup --host pacs2.example.org --join @token.txt"},
		{"Try a node without root or the package.", "osteon setup --host localhost --dir trial --plain-key"},
	},
	"ca export": {
		{"Print the CA's certificate in PEM form.", "osteon ca export"},
	},
	"init": {
		{"Create the first node of a ring from a configuration file.", "osteon init --config /etc/osteon/osteon.yaml --name a1 --site a"},
		{"Create a ring without a configuration file.", "osteon init --dir /srv/osteon --name a1 --site a --link 10.0.1.11:7400"},
	},
	"join": {
		{"Join site b with the token that osteon token create printed.", "osteon join @token.txt --config /etc/osteon/osteon.yaml --name b1 --site b"},
	},
	"serve": {
		{"Run the node in the foreground.", "osteon serve --config /etc/osteon/osteon.yaml"},
	},
	"status": {
		{"Show the health of the installed node and its ring.", "osteon status"},
		{"Use as a health check: exit code 4 means that the node is not ready.", "osteon status --ready --dir /srv/osteon"},
	},
	"login": {
		{"Sign in as a local user. The command asks for the password.", "osteon login --url https://a1.example.org:8443 --user alice"},
		{"Sign in with a browser at the provider sso.", "osteon login --url https://a1.example.org:8443 --provider sso"},
	},
	"logout": {
		{"End the session.", "osteon logout --url https://a1.example.org:8443"},
	},
	"config check": {
		{"Check a file before you restart the node.", "osteon config check --config /etc/osteon/osteon.yaml"},
	},

	"study list": {
		{"Find a patient's studies by name.", `osteon study list --name "jane doe"`},
		{"List the CT studies of one patient in 2024.", "osteon study list --patient P1001 --modality CT --date 2024-01-01..2024-12-31"},
		{"Find a study by its accession number.", "osteon study list --accession A1017"},
	},
	"study show": {
		{"See where a study is stored and which failures it survives.", "osteon study show 2.25.1234567"},
	},
	"study verify": {
		{"Read a study back and compare its digests.", "osteon study verify 2.25.1234567"},
	},
	"study seal": {
		{"Seal a study without waiting for further images.", "osteon study seal 2.25.1234567"},
	},
	"study warm": {
		{"Cache a study at site b before it is needed there.", "osteon study warm 2.25.1234567 --site b"},
	},
	"study send": {
		{"Send a study to a workstation.", "osteon study send 2.25.1234567 --to WORKSTATION"},
		{"Send it without the patient's identity.", "osteon study send 2.25.1234567 --to RESEARCH --deidentify"},
	},
	"queue list": {
		{"See what did not reach its destination, and why.", "osteon queue list --state failed"},
		{"See the state of each destination.", "osteon queue list --summary"},
	},
	"queue retry": {
		{"Send the messages that the RIS refused again.", "osteon queue retry --kind hl7 --to RIS"},
		{"Release every destination after a restore.", "osteon queue retry --all"},
	},
	"queue cancel": {
		{"Stop forwarding a study that an archive refuses.", "osteon queue cancel --to VNA --study 2.25.1234567"},
	},
	"route queue": {
		{"See which studies did not reach their destination.", "osteon route queue --state failed"},
		{"List the objects of one entry that failed or were held back.", "osteon route queue 3f2a9c0d51e84b7a9d6c"},
	},
	"route retry": {
		{"Send everything for a destination that is up again.", "osteon route retry --to WORKSTATION"},
	},
	"route cancel": {
		{"Give up the failed studies of a route.", "osteon route cancel --route lung-ai --state failed"},
	},
	"study move": {
		{"Assign a study to the right patient.", `osteon study move 2.25.1234567 --patient P1002 --reason "wrong patient selected"`},
		{"Preview a move and see both patients' names.", `osteon study move 2.25.1234567 --patient P1002 --reason "wrong patient selected" --dry-run`},
	},
	"study correct": {
		{"Correct the accession number.", `osteon study correct 2.25.1234567 --set AccessionNumber=A1017 --reason "typing error"`},
		{"Attach an unscheduled study to its order.", `osteon study correct 2.25.1234567 --order A1017 --reason "ordered afterwards"`},
		{"Preview the correction of a description.", `osteon study correct 2.25.1234567 --set StudyDescription="CT HEAD" --reason "wrong protocol" --dry-run`},
	},
	"study undo": {
		{"Undo correction 12, as numbered by osteon qc history.", `osteon study undo 12 --reason "corrected the wrong study"`},
	},
	"study reject": {
		{"Hide one series because of poor image quality.", "osteon study reject 2.25.1234567 --series 2.25.1234567.2 --for quality"},
	},
	"study restore": {
		{"Make a rejected study visible again.", "osteon study restore 2.25.1234567"},
	},
	"study delete": {
		{"Delete a study that was rejected.", `osteon study delete 2.25.1234567 --reason "test images"`},
	},
	"study readmit": {
		{"Accept a deleted study that was sent again.", "osteon study readmit 2.25.1234567"},
	},
	"study hold": {
		{"Protect a study from deletion.", `osteon study hold 2.25.1234567 --reason "legal case 2041"`},
	},
	"study release": {
		{"End all holds on a study.", "osteon study release 2.25.1234567"},
		{"Record why. If the ring has approvers, two of them must then approve.", `osteon study release 2.25.1234567 --reason "case 2041 closed"`},
	},
	"study erase": {
		{"Request an erasure; two approvers must then approve it.", `osteon study erase 2.25.1234567 --reason "erasure request 88"`},
	},
	"patient list": {
		{"Find the patients named Doe, with their IDs.", "osteon patient list --name doe"},
	},
	"patient show": {
		{"Show a patient's studies and corrections.", "osteon patient show P1001"},
		{"Name the issuer if two hospitals use the same Patient ID.", "osteon patient show 'P1001^^^NORTH'"},
	},
	"patient merge": {
		{"Preview a merge, to check that both IDs are the right people.", `osteon patient merge TRAUMA17 P1001 --reason "patient identified" --dry-run`},
		{"Merge an emergency ID into the patient's real ID.", `osteon patient merge TRAUMA17 P1001 --reason "patient identified"`},
	},
	"patient unmerge": {
		{"Undo the merge of the patient TRAUMA17.", `osteon patient unmerge TRAUMA17 --reason "merged in error"`},
	},
	"patient link": {
		{"Record that the IDs of two hospitals are one person.", `osteon patient link 'P1001^^^NORTH' 'S208^^^SOUTH' --reason "same insurance number"`},
	},
	"patient unlink": {
		{"Separate two people who were linked in error.", `osteon patient unlink 'P1001^^^NORTH' 'S208^^^SOUTH' --reason twins`},
	},
	"patient placeholders": {
		{"Name the aliases and the birth date of unidentified patients.", `osteon patient placeholders --name 'TRIAGE^*' --birth-date 1999-12-31`},
	},
	"patient correct": {
		{"Correct a birth date.", `osteon patient correct P1001 --set PatientBirthDate=19700131 --reason "typing error"`},
		{"Preview the correction of a name.", `osteon patient correct P1001 --set 'PatientName=DOE^JANE' --reason "name changed" --dry-run`},
	},
	"patient erase": {
		{"Request the erasure of all studies of a patient.", `osteon patient erase P1001 --reason "erasure request 88"`},
	},
	"patient warm": {
		{"Cache a patient's studies at site b before a visit.", "osteon patient warm P1001 --site b"},
	},
	"qc list": {
		{"List the open conflicts.", "osteon qc list"},
		{"List the IDs under which an old archive has several people.", "osteon qc list --kind identity --source OLDPACS"},
	},
	"qc answer": {
		{"Preview the linking of all sure duplicates.", `osteon qc answer link --sure --reason "hospitals merged" --dry-run`},
		{"Link the pairs of that preview.", `osteon qc answer link --sure --reason "hospitals merged" --confirm 18f9c2a41d07be30-9f2c41d07be3`},
	},
	"qc issuer": {
		{"Count the studies of OLDPACS that came without its issuer.", `osteon qc issuer OLDPACS --reason "its own IDs" --dry-run`},
	},
	"qc incomplete list": {
		{"List the studies that lack images which CT1 announced.", "osteon qc incomplete list --device CT1"},
	},
	"qc incomplete accept": {
		{"Accept a study without its missing images.", `osteon qc incomplete accept 2.25.1234567 --reason "the scanner no longer has them"`},
		{"Accept all incomplete studies of CT1.", `osteon qc incomplete accept --all --device CT1 --reason "its disk failed"`},
	},
	"qc incomplete excuse": {
		{"Stop counting what CT1 announces.", `osteon qc incomplete excuse CT1 --reason "it lists its raw data"`},
	},
	"qc show": {
		{"See what differs; take the ID from osteon qc list.", "osteon qc show digest-3fa85f6457174562"},
	},
	"qc resolve": {
		{"Keep the version that is served now.", `osteon qc resolve digest-3fa85f6457174562 keep --reason "resent by mistake"`},
	},
	"qc discard": {
		{"Permanently delete the conflicting version.", "osteon qc discard digest-3fa85f6457174562"},
	},
	"qc history": {
		{"List all decisions and corrections with their numbers.", "osteon qc history"},
		{"List the corrections that the sender RIS caused in the last two hours.", "osteon qc history --sender RIS --since 2h"},
	},
	"qc undo": {
		{"Undo decision 12 and reopen its conflict.", `osteon qc undo 12 --reason "kept the wrong version"`},
		{"Preview the undo of a migration's ID table.", `osteon qc undo --table OLDPACS --reason "wrong table" --dry-run`},
		{"Undo the corrections of that preview.", `osteon qc undo --table OLDPACS --reason "wrong table" --confirm 13-840-9f2c41d07be3`},
	},
	"import": {
		{"See which patients and studies a disc holds.", "osteon import /media/cdrom --dry-run"},
		{"File an outside study under a local patient.", "osteon import outside.zip --patient 12345"},
		{"Add a report to a study.", "osteon import report.pdf --study 2.25.1234567"},
	},
	"export": {
		{"Write one study as DICOM files.", "osteon export 2.25.1234567 --out /mnt/transfer"},
		{"Write a patient's disc.", "osteon export --disc --patient 4711^^^NORTH --out /mnt/stick"},
		{"Write every study; run it again to bring the directory up to date.", "osteon export --all --out /mnt/transfer"},
		{"Write a de-identified ZIP file.", "osteon export 2.25.1234567 --deidentify --format zip --out case.zip"},
	},
	"deidentify profile add": {
		{"Keep intervals, age and sex for a trial.", "osteon deidentify profile add trial --retain modified-dates,patient-characteristics"},
		{"Keep the names of the series.", "osteon deidentify profile add ai --keep SeriesDescription"},
	},
	"deidentify profile list": {
		{"List the profiles.", "osteon deidentify profile list"},
	},
	"deidentify profile show": {
		{"Show what a profile keeps.", "osteon deidentify profile show trial"},
	},
	"deidentify profile set": {
		{"Blank the top of one device's images.", "osteon deidentify profile set trial --mask station=US1,size=800x600,region=800x60+0+0"},
		{"Withdraw an exception.", "osteon deidentify profile set ai --reset SeriesDescription"},
	},
	"deidentify profile remove": {
		{"Remove the profile of a finished trial.", "osteon deidentify profile remove trial"},
	},

	"ae add": {
		{"Register a scanner that may store images and read the worklist.", "osteon ae add CT1 --from 10.0.5.21 --allow store,worklist"},
		{"Register a workstation that also receives images by C-MOVE.", "osteon ae add VIEWER1 --address 10.0.5.40:11112 --allow query,retrieve"},
		{"Register another archive that speaks DICOMweb.", "osteon ae add OLDWEB --dicomweb https://pacs.example.org/dicom-web"},
	},
	"ae set": {
		{"Let a scanner also report its examinations.", "osteon ae set CT1 --allow store,worklist,mpps"},
	},
	"ae list": {
		{"List the registered devices.", "osteon ae list"},
	},
	"ae show": {
		{"Show the settings of one device.", "osteon ae show CT1"},
	},
	"ae remove": {
		{"Remove a scanner that is out of service.", "osteon ae remove CT1"},
	},
	"ae bulk": {
		{"Let a research system give way to viewers and scanners.", "osteon ae bulk RESEARCH"},
	},
	"ae test": {
		{"Check that this node can reach a workstation.", "osteon ae test VIEWER1"},
	},
	"ae find": {
		{"List the CT studies of January 2024 in another archive.", "osteon ae find OLDPACS --date 20240101-20240131 --modality CT"},
	},
	"ae fetch": {
		{"Migrate all studies since 2015.", "osteon ae fetch OLDPACS --date 20150101-"},
		{"Fetch one study.", "osteon ae fetch OLDPACS 2.25.1234567"},
	},
	"share create": {
		{"Let a consulting physician view a study for a week.", "osteon share create 1.2.840.113619.2.55.3 --valid 7d --note 'second opinion'"},
		{"Give a patient a printed page, a PIN and the files.", "osteon share create 1.2.840.113619.2.55.3 --pin --download --page link.html"},
		{"Show a teaching case without the patient's identity.", "osteon share create 1.2.840.113619.2.55.3 --deidentify"},
	},
	"share list": {
		{"See the links to one study.", "osteon share list 1.2.840.113619.2.55.3"},
	},
	"share revoke": {
		{"End a link that went to the wrong person.", "osteon share revoke k3m7q2xw5tzr4bna"},
	},
	"route add": {
		{"Send each new CT study to an AI service, de-identified.", `osteon route add ct-ai --when '"CT" in modalities' --to AI --deidentify`},
		{"Announce every new study.", "osteon route add news --when true --webhook https://ris.example.org/studies"},
	},
	"route list": {
		{"See which routes are on, and whether a condition failed.", "osteon route list"},
	},
	"route set": {
		{"Leave out the older studies of imported discs.", `osteon route set ct-ai --when '"CT" in modalities && age_days <= 7'`},
		{"Stop routing new studies.", "osteon route set ct-ai --off"},
	},
	"route remove": {
		{"Remove a route at the end of a project.", "osteon route remove ct-ai"},
	},
	"rule add": {
		{"Replace the issuer that a scanner writes.", "osteon rule add ct1-issuer --from CT1 --set IssuerOfPatientID=NORTH"},
		{"See what a rule would refuse.", `osteon rule add no-edu --from CT1 --when 'patient_id.contains("EDU")' --refuse --dry-run`},
	},
	"rule list":   {{"List the rules, and the studies for which they failed.", "osteon rule list"}},
	"rule remove": {{"Stop a rule.", "osteon rule remove ct1-issuer"}},
	"rule test":   {{"Try a saved rule on the studies of one day.", "osteon rule test ct1-issuer --date 20260331"}},
	"route test": {
		{"Try a condition before you save it.", `osteon route test --when '"CT" in modalities'`},
		{"See why a study did or did not match.", "osteon route test ct-ai --study 1.2.840.113619.2.55.3.1"},
	},
	"migrate inventory": {
		{"See what an old archive has before you copy it.", "osteon migrate inventory OLDPACS --issuer NORTH"},
	},
	"migrate report": {
		{"Find out whether the old archive may be turned off.", "osteon migrate report OLDPACS --csv differences.csv --summary summary.json"},
	},
	"migrate verify": {
		{"Check a summary and its list of differences.", "osteon migrate verify summary.json --csv differences.csv"},
	},
	"ae owed": {
		{"See which studies are queued for delivery.", "osteon ae owed"},
	},
	"ae log": {
		{"Find out why a scanner was refused in the last hour.", "osteon ae log --ae CT1 --since 1h"},
	},
	"migrate start": {
		{"Copy an old archive at night, at 20 MB a second at most.", "osteon migrate start OLDPACS --rate 20MB --hours 19:00-06:00"},
		{"Keep another facility's Patient IDs apart, and map the known ones.", "osteon migrate start SOUTHPACS --issuer SOUTH --map ids.csv"},
		{"See what an ID table would do.", "osteon migrate start SOUTHPACS --issuer SOUTH --map ids.csv --dry-run"},
		{"Lift the limits of a running migration.", "osteon migrate start OLDPACS --rate none --hours always"},
	},
	"migrate list": {
		{"See how far each migration is.", "osteon migrate list"},
	},
	"migrate status": {
		{"See the remaining time, and why studies failed.", "osteon migrate status OLDPACS"},
	},
	"migrate pause": {
		{"Spare the old archive during its maintenance.", "osteon migrate pause OLDPACS"},
	},
	"migrate resume": {
		{"Continue, and retry the failed studies.", "osteon migrate resume OLDPACS"},
	},
	"migrate stop": {
		{"End the migration after a clean report.", "osteon migrate stop OLDPACS"},
	},
	"route host allow": {
		{"Let webhooks call a host over HTTPS.", "osteon route host allow ai.example.org"},
		{"Replace the secret of a host that gets names.", "osteon route host allow ris.example.org:8443 --names --new-secret"},
	},
	"route host list": {
		{"List the hosts that webhooks may call.", "osteon route host list"},
	},
	"route host remove": {
		{"Stop all webhooks to a host.", "osteon route host remove ai.example.org"},
	},
	"hl7 sender add": {
		{"Register a RIS that writes RIS into MSH-3.", "osteon hl7 sender add RIS --from 10.0.5.8 --issuer NORTH"},
		{"Register a system whose messages are in Latin-1.", "osteon hl7 sender add HIS --from 10.0.5.9 --character-set 8859/1"},
	},
	"hl7 sender list": {
		{"List the registered senders.", "osteon hl7 sender list"},
	},
	"hl7 sender show": {
		{"Show the settings of one sender.", "osteon hl7 sender show RIS"},
	},
	"hl7 sender set": {
		{"Read the accession number from the placer order number.", "osteon hl7 sender set RIS --field accession=ORC-2.1"},
		{"Tell the RIS when images are available.", "osteon hl7 sender set RIS --address 10.0.5.8:2575 --notify images"},
	},
	"hl7 sender remove": {
		{"Remove a system that is out of service.", "osteon hl7 sender remove RIS"},
	},
	"hl7 log": {
		{"See which messages were refused in the last hour, and why.", "osteon hl7 log --state refused --since 1h"},
		{"Show one message in full.", "osteon hl7 log 3f2a9c0d51e84b7a9d6c02e1b5f87a43"},
	},
	"hl7 queue": {
		{"See whether the RIS takes its messages.", "osteon hl7 queue"},
		{"Send the messages that it refused again.", "osteon hl7 queue --retry RIS"},
	},
	"hl7 replay": {
		{"Apply a message after you corrected its sender.", "osteon hl7 replay 3f2a9c0d51e84b7a9d6c02e1b5f87a43"},
	},
	"ca add": {
		{"Trust the hospital's certificate authority.", "osteon ca add hospital hospital-ca.pem"},
	},
	"ca list": {
		{"List the trusted CAs and their expiry dates.", "osteon ca list"},
	},
	"ca remove": {
		{"Stop trusting a CA.", "osteon ca remove hospital"},
	},
	"worklist list": {
		{"List the exams scheduled for one day.", "osteon worklist list --date 20270115"},
	},
	"worklist add": {
		{"Add two entries from files.", "osteon worklist add knee.wl chest.json"},
	},
	"worklist fetch": {
		{"Copy the worklist of the RIS every five minutes.", "osteon worklist fetch RIS --every 5m"},
	},
	"worklist finish": {
		{"Keep entries open until a device reports its exam by MPPS.", "osteon worklist finish mpps"},
	},
	"worklist remove": {
		{"Remove the step SPS1 of a cancelled exam.", "osteon worklist remove 2.25.1234567 SPS1"},
	},
	"mpps list": {
		{"List the 20 latest reports from scanners.", "osteon mpps list --limit 20"},
	},
	"mpps show": {
		{"Show one report; take the UID from osteon mpps list.", "osteon mpps show 2.25.7654321"},
	},
	"commitment floor": {
		{"See what Storage Commitment requires now.", "osteon commitment floor"},
		{"Commit images that only one site has, for eight hours.", `osteon commitment floor node --for 8h --reason "site b is down"`},
		{"Return to the normal floor early.", "osteon commitment floor normal"},
	},
	"commitment list": {
		{"See why a scanner still waits for its confirmation.", "osteon commitment list"},
	},
	"alert add": {
		{"Send alerts through the hospital's mail relay.", "osteon alert add it --smtp mail.example.org:25 --from pacs@example.org --to it@example.org"},
		{"Sign in at the mail server.", "osteon alert add it --smtp mail.example.org:587 --from pacs@example.org --to it@example.org --user pacs --password-file password.txt"},
		{"Page by PagerDuty. The URL's path chooses the format, as it does for a chat.", "osteon alert add on-call --webhook https://events.pagerduty.com/v2/enqueue --key-file key.txt"},
		{"Call a webhook.", "osteon alert add pager --webhook https://pager.example.org/osteon"},
	},
	"alert list": {
		{"Show the receivers, and whether their last message was delivered.", "osteon alert list"},
	},
	"alert test": {
		{"Send a test message to every receiver.", "osteon alert test"},
	},
	"alert remove": {
		{"Stop the alerts to the receiver pager.", "osteon alert remove pager"},
	},
	"idp add": {
		{"Register an OpenID Connect provider.", "osteon idp add sso --oidc https://login.example.org --client-id osteon --secret-file secret.txt --group radiology=clinician"},
		{"Register an LDAP directory.", "osteon idp add corp --ldap ldaps://dc1.example.org --base-dn dc=example,dc=org --group radiology=clinician"},
	},
	"idp list": {
		{"List the identity providers.", "osteon idp list"},
	},
	"idp show": {
		{"Show the provider sso and its groups.", "osteon idp show sso"},
	},
	"idp test": {
		{"Check the directory corp, and show the roles of its user alice.", "osteon idp test corp --user alice"},
		{"Find out why an access token of the provider sso is refused.", "osteon idp test sso --token-file token.txt"},
	},
	"idp remove": {
		{"Remove the provider sso.", "osteon idp remove sso"},
	},
	"token create": {
		{"Create a token with which one node joins site b.", "osteon token create --site b"},
		{"Create a read-only DICOMweb token that lasts 30 days.", "osteon token create --http --name viewer --role read --valid 720h"},
		{"Create a token for a clinician who sees the studies of site b.", "osteon token create --http --name ward-b --role clinician --site b"},
	},
	"emergency": {
		{"See beyond the limits of your role for an hour.", `osteon emergency --reason "unconscious patient from another clinic"`},
	},
	"token list": {
		{"List the HTTP tokens.", "osteon token list"},
	},
	"token bulk": {
		{"Let the token named research give way to viewers and scanners.", "osteon token bulk research"},
	},
	"token revoke": {
		{"Revoke the HTTP token named viewer.", "osteon token revoke viewer"},
	},

	"user add": {
		{"Add a clinician whose password is in a file.", "osteon user add alice --role clinician --password-file password.txt"},
		{"Add a clinician who sees the studies of site b.", "osteon user add bob --role clinician --site b"},
		{"Add an admin who also needs a one-time code.", "osteon user add carol --role admin --totp"},
	},
	"user list": {
		{"List the local users.", "osteon user list"},
	},
	"user show": {
		{"Show what alice may do, and why.", "osteon user show alice"},
		{"Show the same for a user of the provider corp.", "osteon user show dave@corp"},
	},
	"user set": {
		{"Replace the roles and limits of alice.", "osteon user set alice --role curator,auditor"},
		{"Reset a forgotten password.", "osteon user set alice --password-file password.txt"},
		{"Replace the secret of a lost phone.", "osteon user set carol --totp"},
	},
	"user remove": {
		{"Remove alice and end her sessions.", "osteon user remove alice"},
	},
	"session list": {
		{"List who is signed in.", "osteon session list"},
	},
	"session revoke": {
		{"Sign alice out everywhere.", "osteon session revoke --user alice"},
		{"Sign everybody out.", "osteon session revoke --all"},
	},
	"session idle": {
		{"End sessions after 15 minutes without use.", "osteon session idle 15m"},
	},

	"node list": {
		{"List the nodes and their states.", "osteon node list"},
	},
	"node show": {
		{"Show node b2 and the effect of losing it.", "osteon node show b2"},
	},
	"node cordon": {
		{"Stop placing new data on node b2.", `osteon node cordon b2 --reason "disk errors"`},
	},
	"node uncordon": {
		{"Return node b2 to service.", "osteon node uncordon b2"},
	},
	"node drain": {
		{"Preview a drain.", "osteon node drain b2 --dry-run"},
		{"Move all data off node b2.", `osteon node drain b2 --reason "hardware refresh"`},
	},
	"node remove": {
		{"Remove node b2 once it is drained.", "osteon node remove b2"},
	},
	"node replace": {
		{"Remove the dead node b2 and get a token for its replacement.", `osteon node replace b2 --reason "mainboard failed"`},
	},
	"node revoke": {
		{"Lock a stolen node out of the ring.", `osteon node revoke b2 --reason "server stolen"`},
	},
	"node restart-check": {
		{"Check before you reboot node b2.", "osteon node restart-check b2"},
	},
	"disk list": {
		{"List this node's disks and their free space.", "osteon disk list"},
	},
	"disk add": {
		{"Add a newly mounted, empty disk.", "osteon disk add /srv/disk2"},
	},
	"disk retire": {
		{"Move all data off a disk before you remove it.", `osteon disk retire /srv/disk2 --reason "read errors"`},
		{"Give up a dead disk and rebuild its data.", "osteon disk retire /srv/disk2 --lost"},
	},
	"disk locate": {
		{"Blink a drive's light for a minute.", "osteon disk locate /srv/disk2 --blink 1m"},
	},
	"site pause": {
		{"Announce four hours of maintenance at site b.", `osteon site pause b --for 4h --reason "power work"`},
	},
	"site majority": {
		{"Show the votes of each site.", "osteon site majority"},
		{"Let site b keep the quorum when the other site is lost.", "osteon site majority b"},
	},
	"site resume": {
		{"End the maintenance of site b.", "osteon site resume b"},
	},
	"site limit": {
		{"Leave most of site b's line to the hospital during the day.", "osteon site limit b --rate 20Mbit --hours 7-19"},
		{"Remove that limit.", "osteon site limit b --rate none"},
	},
	"site timezone": {
		{"Set the time zone of site b.", "osteon site timezone b Europe/Berlin"},
	},
	"job list": {
		{"See how long a drain or repair will take.", "osteon job list"},
		{"See when each background job last succeeded.", "osteon job list --background"},
	},
	"job compress": {
		{"After an upgrade, compress the studies that an earlier release stored.", "osteon job compress"},
		{"Stop compressing them.", "osteon job compress --stop"},
		{"Keep studies in less space once they are three months old.", "osteon job compress --dense --older-than 90d"},
	},
	"repair status": {
		{"See how much data still has to be rebuilt.", "osteon repair status"},
	},
	"repair pause": {
		{"Pause rebuilding during network maintenance.", "osteon repair pause"},
	},
	"repair resume": {
		{"Resume rebuilding.", "osteon repair resume"},
	},
	"clock confirm": {
		{"Let retention go on after the whole ring was off for weeks.", "osteon clock confirm 2027-03-15"},
	},
	"upgrade check": {
		{"See which nodes still run the old release.", "osteon upgrade check"},
	},
	"upgrade finalize": {
		{"Finish the upgrade once every node runs the new release.", "osteon upgrade finalize"},
	},

	"doctor": {
		{"Check the installed node, its machine and its network.", "osteon doctor"},
		{"Check all nodes, and fail if any of them has a fault.", "osteon doctor --all"},
		{"Collect a file for support.", "osteon doctor --bundle support.zip"},
	},
	"survive show": {
		{"Show which failures the ring survives now.", "osteon survive show"},
	},
	"survive set": {
		{"Require that studies survive the loss of a site.", "osteon survive set site"},
		{"Preview a stronger requirement for mammography.", "osteon survive set two-sites --modality MG --dry-run"},
	},
	"survive rules": {
		{"List the requirements that were set.", "osteon survive rules"},
	},
	"whatif": {
		{"Preview an outage of site b and node c1 together.", "osteon whatif --down site=b,node=c1"},
	},
	"drill run": {
		{"Read 50 random studies without using site b.", "osteon drill run --lose site=b --studies 50"},
	},
	"drill restore": {
		{"Prove that the backups can be restored.", "osteon drill restore"},
	},
	"drill list": {
		{"List past drills.", "osteon drill list"},
	},
	"drill show": {
		{"Show the report of the latest drill.", "osteon drill show"},
	},
	"scrub status": {
		{"See the progress of the scrub and any damage found.", "osteon scrub status"},
	},
	"scrub now": {
		{"Check all data on this node now, and wait for the result.", "osteon scrub now --wait"},
	},
	"durability": {
		{"Estimate with the default assumptions.", "osteon durability"},
		{"Assume that 10% of the nodes fail each year and take a week to rebuild.", "osteon durability --node-loss 0.1 --node-repair 168h"},
	},

	"backup": {
		{"Write a backup that is protected by a passphrase.", "osteon backup /mnt/safe/backup.age --passphrase-file passphrase.txt"},
	},
	"key export": {
		{"Export the keys, protected by a passphrase.", "osteon key export /mnt/safe/keys.age --passphrase-file passphrase.txt"},
	},
	"key verify": {
		{"Check that an export still opens every sealed study.", "osteon key verify /mnt/safe/keys.age --passphrase-file passphrase.txt"},
	},
	"key rotate": {
		{"Replace the keys that a stolen node holds, after osteon node revoke.", `osteon key rotate --reason "server b2 stolen"`},
	},
	"key escrow": {
		{"Turn on the automatic key backup, with a new recovery key.", "osteon key escrow --save-recovery-key /mnt/safe/recovery.key"},
		{"Keep key backups for the owner of an identity made with age-keygen.", `osteon key escrow "$(age-keygen -y identity.txt)"`},
		{"Show who can open the key backups.", "osteon key escrow"},
	},
	"copy": {
		{"See how far the off-ring copy is behind.", "osteon copy"},
	},
	"restore status": {
		{"See what is still missing after a restore in place.", "osteon restore status"},
	},
	"restore finish": {
		{"End a restore in place.", "osteon restore finish"},
	},
	"restore begin": {
		{"Bring the ring back on its own disks.", "osteon restore --in-place --identity /mnt/safe/recovery.key --name a1 --site a --config /etc/osteon/osteon.yaml"},
		{"Create the first node of a new ring from a backup.", "osteon restore /mnt/safe/backup.age --passphrase-file passphrase.txt --config /etc/osteon/osteon.yaml"},
	},
	"rescue": {
		{"Rebuild DICOM files from the disks of two nodes.", "osteon rescue --shards /mnt/a1,/mnt/b1 --keys /mnt/safe/keys.age --passphrase-file passphrase.txt --out /mnt/rescued"},
		{"Write files for another archive, with each patient's issuer.", "osteon rescue --shards /mnt/a1,/mnt/b1 --identity /mnt/safe/recovery.key --with-issuer --out /mnt/rescued"},
	},
	"recover": {
		{"Preview a recovery on node a1, when only a1 and a2 remain.", "osteon recover --with a2 --config /etc/osteon/osteon.yaml"},
		{"Carry it out on node a1.", "osteon recover --with a2 --unsafe --config /etc/osteon/osteon.yaml"},
		{"On node a2, follow the ring epoch that a1 printed.", "osteon recover --follow 2 --config /etc/osteon/osteon.yaml"},
	},

	"retention set": {
		{"Keep studies for 10 years, and at least until the patient is 28.", "osteon retention set general --years 10 --until-age 28"},
		{"Preview a rule for mammography.", "osteon retention set mammography --years 30 --modality MG --dry-run"},
	},
	"retention list": {
		{"List the retention rules.", "osteon retention list"},
	},
	"retention remove": {
		{"Remove the rule named general.", "osteon retention remove general"},
	},
	"retention due": {
		{"List the studies that will have expired by a given day.", "osteon retention due --at 2035-01-01"},
	},
	"retention preset list": {
		{"List the presets.", "osteon retention preset list"},
	},
	"retention preset show": {
		{"Read a preset's rules and legal sources.", "osteon retention preset show de"},
	},
	"retention preset apply": {
		{"Preview which studies would expire under a preset.", "osteon retention preset apply de --dry-run"},
	},
	"erase list": {
		{"List the requests and their states.", "osteon erase list"},
	},
	"erase text": {
		{"Save a request for an approver to sign on another machine.", "osteon erase text 3fa85f64 > request.txt"},
	},
	"erase approve": {
		{"Approve a request with your SSH key.", "osteon erase approve 3fa85f64 --as privacy-officer --key ~/.ssh/id_ed25519"},
		{"Submit a signature that was made on another machine.", "osteon erase approve 3fa85f64 --as chief-radiologist --signature request.txt.sig"},
	},
	"erase withdraw": {
		{"Withdraw a request.", "osteon erase withdraw 3fa85f64"},
	},
	"erase freeze": {
		{"Stop all deletions during an incident.", `osteon erase freeze --reason "suspected intrusion"`},
	},
	"erase unfreeze": {
		{"Ask the approvers to end the freeze.", `osteon erase unfreeze --reason "incident closed"`},
	},
	"erase finish": {
		{"Destroy the old keys after an erasure.", "osteon erase finish"},
	},
	"erase certificate": {
		{"Save the certificate of an erasure.", "osteon erase certificate 3fa85f64 --out certificate.json"},
	},
	"erase verify": {
		{"Check a saved certificate.", "osteon erase verify certificate.json"},
	},
	"erase limits": {
		{"Ask for a delay of 14 days and at most 500 deletions a day.", `osteon erase limits --delay 336h --per-day 500 --reason "new policy"`},
	},
	"approver list": {
		{"List the approvers.", "osteon approver list"},
	},
	"approver add": {
		{"Add an approver by their public SSH key.", `osteon approver add privacy-officer id_ed25519.pub --reason "new in this role"`},
	},
	"approver remove": {
		{"Request the removal of an approver.", `osteon approver remove privacy-officer --reason "left the hospital"`},
	},

	"bench store": {
		{"Send 1000 generated CT images to a test archive over 4 connections.", "osteon bench store --dimse 127.0.0.1:11112 -n 1000 -w 4"},
	},
	"bench query": {
		{"Search the images that bench store sent, by accession number.", "osteon bench query --dimse 127.0.0.1:11112 --stored 1000 --search accession"},
	},
	"bench retrieve": {
		{"Retrieve the images that bench store sent, and compare every byte.", "osteon bench retrieve --dimse 127.0.0.1:11112 --stored 1000 --verify"},
	},
	"bench view": {
		{"Request rendered images; OSTEON_TOKEN holds the HTTP token.", "osteon bench view --web http://127.0.0.1:8104/dicom-web --stored 1000"},
	},
	"bench peers": {
		{"Compare Osteon with the other archives on this machine.", "osteon bench peers --duration 5s --out report.html"},
	},
	"bench scenario": {
		{"List the scenarios.", "osteon bench scenario"},
		{"Simulate a hospital's day in one minute.", "osteon bench scenario day --duration 1m"},
	},
	"bench plan": {
		{"Size three sites for 200,000 studies a year, kept for 10 years.", "osteon bench plan --studies-per-year 200000 --sites 3 --keep-years 10"},
	},
	"bench bare": {
		{"Run the baseline server by hand, storing in the directory images.", "osteon bench bare images 127.0.0.1:11114"},
	},
	"bench compare": {
		{"Compare two saved reports.", "osteon bench compare after.json before.json"},
	},
	"dev": {
		{"Run three sites of two nodes each.", "osteon dev --dir /tmp/ring --sites 3 --nodes 2"},
	},
	"conformance": {
		{"Save the statement for a vendor.", "osteon conformance > conformance.md"},
	},
	"completion": {
		{"Install completion for bash; the directory must exist.", "osteon completion bash > ~/.local/share/bash-completion/completions/osteon"},
		{"Install it for zsh; the directory must be in your fpath.", "osteon completion zsh > ~/.zfunc/_osteon"},
		{"Install it for fish.", "osteon completion fish > ~/.config/fish/completions/osteon.fish"},
	},
	"licences": {
		{"Save the texts for a legal review.", "osteon licences > licences.txt"},
	},
	"man": {
		{"Install the man pages for your own user.", "osteon man ~/.local/share/man/man1"},
	},
	"version": {
		{"Print the version and the commit.", "osteon version"},
	},
	"help": {
		{"Show the flags and examples of one command.", "osteon help study list"},
	},
}
