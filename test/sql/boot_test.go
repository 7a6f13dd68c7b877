package sql_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/jvm"
	"github.com/fencekv/fencekv/test/kit/page"
)

const bootGuideImports = `package boot;
import io.fencekv.spring.LiveProperties;
import jakarta.validation.constraints.Min;
import java.util.List;
import java.util.function.Supplier;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.stereotype.Component;
import org.springframework.validation.annotation.Validated;
`

// If this fails, an application gets other settings from the store than from a file, or runs a bad change.
func TestBootImports(t *testing.T) { newBootStage(t, 1).runCases("Imports") }

// If this fails, ShedLock's jobs overlap or stay locked.
func TestBootLocks(t *testing.T) { newBootStage(t, 1).runCases("Locks") }

// If this fails, the starter needs a library that is optional, or hides a crash from rollouts.
func TestBootBare(t *testing.T) {
	s := newBootStage(t, 1)
	s.runsWith = jvm.BootJars()
	s.runCases("Bare")
	checkHas(t, s.shell("fencekv rollout status bare/"), "bare-1")
}

// If this fails, a change that turns a health group down stays, or a drain undoes a good one.
func TestBootGroups(t *testing.T) {
	s := newBootStage(t, 1)
	s.runsWith = jvm.BootJars(jvm.BootLogging, `spring-boot-(actuator|actuator-autoconfigure|health|servlet|tomcat|web-server)`,
		`spring-web`, `tomcat-embed-core`, `jakarta.annotation-api`, `jackson-annotations`)
	s.runCases("Groups")
}

// If this fails, Hibernate writes without a token, or the starter breaks something that uses Boot's pool.
func TestBootTables(t *testing.T) {
	const tables = "CREATE TABLE notes (id varchar(20)); CREATE TABLE drafts (id varchar(20), body varchar(20));"
	t.Run("postgres", func(t *testing.T) {
		s := newBootStage(t, 1)
		url := s.addPostgres()
		s.must(tables)
		s.shell(`fencekv postgres protect notes --lock shedlock/notes
			fencekv postgres protect drafts --lock shedlock/notes --shared-with app`)
		s.runCases("Tables", "SPRING_DATASOURCE_URL="+url, "SPRING_DATASOURCE_USERNAME=app", "SPRING_FLYWAY_USER=app",
			"SPRING_FLYWAY_PLACEHOLDERS_OVERRIDE=SELECT fencekv_override('shedlock/notes', 'migration')", "REFUSAL=token_required")
	})
	t.Run("mysql", func(t *testing.T) {
		s := newBootStage(t, 1)
		url := s.addMySQL()
		s.must(tables + "GRANT INSERT, UPDATE ON drafts TO shop")
		s.shell("fencekv mysql protect shop.notes shop.drafts --lock shedlock/notes --runner shop@% --shared-with shop")
		s.runCases("Tables", "SPRING_DATASOURCE_URL="+url, "SPRING_DATASOURCE_USERNAME=shop", "SPRING_FLYWAY_USER=root",
			"SPRING_FLYWAY_PLACEHOLDERS_OVERRIDE=DO 0", "REFUSAL=INSERT command denied")
	})
}

// If this fails, a late row commits in an application whose log says that its job is fenced.
func TestBootGaps(t *testing.T) {
	s := newBootStage(t, 1)
	other := s.addPostgres()
	s.must("CREATE TABLE notes (id text); GRANT SELECT ON notes TO other")
	s.shell("fencekv postgres protect notes --lock shedlock/other --shared-with app")
	s.runCases("Gaps", "FIRST_URL="+s.addSharedNotes(), "SECOND_URL="+s.addSharedNotes(),
		"OTHER_URL="+other+"?user=app", "READER_URL="+other+"?user=other")
}

// If this fails, a job that saves in a stage after its task commits a late row.
func TestBootStages(t *testing.T) {
	s := newBootStage(t, 1)
	s.runCases("Stages", "FIRST_URL="+s.addSharedNotes())
}

// If this fails, the tasks of a job lose their writes, or one that never runs keeps the job locked.
func TestBootTasks(t *testing.T) {
	s := newBootStage(t, 1)
	url := s.addSharedNotes()
	s.must("CREATE TABLE mails (id int)")
	s.runCases("Tasks", "FIRST_URL="+url)
}

// addSharedNotes makes a database with a protected table that the returned URL may change without a token.
func (s *bootStage) addSharedNotes() string {
	url := s.addPostgres()
	s.must("CREATE TABLE notes (id text)")
	s.shell("fencekv postgres protect notes --lock shedlock/notes --shared-with app")
	return url + "?user=app"
}

// runCases runs a class of testdata/boot, together with the classes of the guide.
func (s *bootStage) runCases(class string, variables ...string) {
	t := s.t
	check(t, os.CopyFS(s.dir, os.DirFS("testdata/boot")))
	limits, checkout, _ := strings.Cut(page.Code(page.Section(bootGuide(t), "Configuration"), "java")[0], "\n\n")
	check(t, os.WriteFile(s.dir+"/Limits.java", []byte(bootGuideImports+limits), 0o644))
	check(t, os.WriteFile(s.dir+"/Checkout.java", []byte(bootGuideImports+checkout), 0o644))
	unavailable := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer unavailable.Close()
	s.env = slices.Concat(s.env, variables, []string{"UNAVAILABLE=" + unavailable.URL})

	classes := slices.DeleteFunc(s.classes.Compile(t, s.dir), func(entry string) bool {
		return s.runsWith != nil && strings.HasSuffix(entry, ".jar") && !s.runsWith.MatchString(entry)
	})
	output := s.shell(`exec "$@"`, classes.Command("boot.Cases", class).Args...)
	t.Log(output)
	_, reported, _ := strings.Cut(output, "BOOT ")
	s.boot.Met(t, reported)
	if strings.Contains(output, "\nFAIL ") || !strings.Contains(output, "\nPASS ") {
		t.Error("not all cases have passed")
	}
}
