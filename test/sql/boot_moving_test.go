package sql_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/page"
)

const bootRecipeImports = `package boot;
import io.fencekv.spring.JobLocks;
import javax.sql.DataSource;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.jdbctemplate.JdbcTemplateLockProvider;
import org.springframework.context.annotation.Bean;
`

// If this fails, a job runs twice at once during a rolling move, or a job of Spring Batch never runs again.
func TestBootMoving(t *testing.T) {
	s := newBootStage(t, 1)
	batch := counterparts.Chosen(t, "spring-batch")
	if batch == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	for _, jar := range batch.Jars {
		version, isCore := strings.CutPrefix(filepath.Base(jar), "spring-batch-core-")
		if isCore {
			batch.Met(t, version)
		}
	}
	s.classes = append(s.classes, batch.Jars...)
	for _, folder := range []string{"common", batch.Series} {
		check(t, os.CopyFS(s.dir, os.DirFS("testdata/boot-moving/"+folder)))
	}
	recipe := page.Code(page.Section(bootGuide(t), "Moving in"), "java")[0]
	check(t, os.WriteFile(s.dir+"/Recipe.java", []byte(bootRecipeImports+"class Recipe {\n"+recipe+"}\n"), 0o644))
	url := s.addSharedNotes()
	s.must("CREATE TABLE shedlock (name text PRIMARY KEY, lock_until timestamp, locked_at timestamp, locked_by text)")
	s.runCases("Moving", "JDBC_URL="+url)
}
