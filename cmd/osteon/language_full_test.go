//go:build full

package main

import (
	"encoding/json"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"osteon/node/config"
)

func TestEachDoorOfADiscFollowsTheLanguage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"it.json":     `{"Images and reports": "<b>Immagini</b>", "Patient": "<i>Paziente"}`,
		"nl.json":     "{\n\"Report\" \"Verslag\"}",
		"osteon.yaml": "dir: " + dir + "\nlanguages: " + dir,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := shift{newAdmittingClinic(t, func(c *config.Config) { c.Languages = dir })}
	s.does("ae add CT1 --from 127.0.0.1 --allow store,query,retrieve")
	study := s.reported()
	want := func(what, text string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !regexp.MustCompile(part).MatchString(text) {
				t.Errorf("%s lacks %q:\n%s", what, part, text)
			}
		}
	}
	for _, command := range [][]string{{"status"}, {"doctor"}, {"config", "check", "--config", filepath.Join(dir, "osteon.yaml")}} {
		want(command[0], oneLine(s.run(command...).out), "nl.json: line 2, column 10")
	}

	export := func(language string) fs.FS {
		out := filepath.Join(t.TempDir(), "disc")
		s.does("export --disc --content all --language " + language + " --out " + out + " " + study)
		return os.DirFS(out)
	}
	disc := export("de")
	page := checkDisc(t, disc)
	want("the German page", page, `lang="de"`, `Erstellt am \d\d\.\d\d\.\d{4}\.`, "2 Dateien", "FIRSTWORD", `<h4>Wurde ersetzt: Endgültiger Befund, \d\d\.\d\d\.\d{4} \d\d:\d\d<`,
		"Status: Wurde ersetzt: Endgültiger Befund, vollständig", "<h4>Korrigierter Befund", "Status: Vorläufiger Befund, unvollständig, nicht verifiziert")
	readme, _ := fs.ReadFile(disc, "README.TXT")
	want("the German README", string(readme), "^\ufeffDieser Datenträger .*\r\n")
	english := export("nl")
	want("the page of a damaged language", checkDisc(t, english), `lang="en"`, "Status: Preliminary report, partial, unverified")
	files := func(disc fs.FS) string {
		sub, _ := fs.Sub(disc, "DICOM")
		return textOfFiles(t, sub)
	}
	if files(disc) != files(english) {
		t.Error("the language has changed the DICOM files")
	}
	want("the hospital's page", checkDisc(t, export("it")), "<h1>&lt;b&gt;Immagini", "&lt;i&gt;Paziente", "Made on")
	s.refuses("export|--disc|--language|ja|--out|"+filepath.Join(t.TempDir(), "disc")+"|"+study, "choose one of de, en, es, fr, it")

	inSpanishBrowser := func(path string) (body, etag string) {
		r, _ := http.NewRequest("GET", "http://"+s.node.HTTP+path, nil)
		r.Header.Set("Accept-Language", "es-MX,es;q=0.9")
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return string(text), response.Header.Get("ETag")
	}
	for _, tt := range [][3]string{{"", "", "Informe corregido"}, {"fr", "", "Compte rendu corrigé"}, {"fr", "de", "Korrigierter Befund"}} {
		var batch struct{ ID string }
		if err := json.Unmarshal([]byte(s.ask("/api/v1/batches", `{"action":"download","disc":true,"language":"`+tt[0]+`","studies":["`+study+`"]}`)), &batch); err != nil {
			t.Fatal(err)
		}
		zip, _ := inSpanishBrowser("/api/v1/batches/" + batch.ID + "/zip?language=" + tt[1])
		want("the batch's page", checkDisc(t, unzipped(t, zip)), tt[2])
	}
	link := s.openLink(study)
	want("the link's page", checkDisc(t, unzipped(t, link("zip?language=fr"))), "Compte rendu corrigé", `Créé le \d{4}-\d\d-\d\d`)
	want("the link's page in an unknown language", checkDisc(t, unzipped(t, link("zip?language=ja"))), "Corrected report")
	want("the link's messages", link("console/languages.json?lng=it"), "Paziente")

	var found []map[string]struct{ Value []any }
	if err := json.Unmarshal([]byte(s.ask("/dicom-web/instances?SeriesDescription=Preliminary*", "")), &found); err != nil || len(found) != 1 {
		t.Fatalf("the search has found %v, %v", found, err)
	}
	rendered := "/dicom-web/studies/" + study + "/series/" + found[0]["0020000E"].Value[0].(string) + "/instances/" + found[0]["00080018"].Value[0].(string) + "/rendered"
	plain, plainTag := inSpanishBrowser(rendered)
	own, ownTag := inSpanishBrowser(rendered + "?language=it")
	want("the report for a program", plain, "<b>Patient:</b>", "Preliminary report", "DRAFT")
	want("the report in the hospital's language", own, "<b>&lt;i&gt;Paziente:</b>", "DRAFT")
	if plainTag == ownTag {
		t.Errorf("both languages have the ETag %s", ownTag)
	}
}
