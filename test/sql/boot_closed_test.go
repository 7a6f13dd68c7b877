package sql_test

import (
	"os"
	"testing"

	"github.com/fencekv/fencekv/test/kit/page"
)

const bootPoolsImports = `package boot;
import com.zaxxer.hikari.HikariDataSource;
import java.util.Map;
import javax.sql.DataSource;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.context.annotation.*;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.web.context.request.RequestContextHolder;
`

// If this fails, the guide's two pools accept a job's write without a token, or refuse those of requests.
func TestBootFailsClosed(t *testing.T) {
	const table = "CREATE TABLE drafts (id varchar(20), body varchar(20));"
	t.Run("postgres", func(t *testing.T) {
		s := newBootStage(t, 1)
		url := s.addPostgres()
		s.must(table + "GRANT SELECT, INSERT ON drafts TO other")
		s.shell(`fencekv postgres protect drafts --lock shedlock/notes --shared-with app
			fencekv postgres protect drafts --lock shedlock/notes --shared-with other`)
		s.runTwoPools("JOBS_URL="+url+"?user=app", "WEB_URL="+url+"?user=other", "REFUSAL=token_required")
	})
	t.Run("mysql", func(t *testing.T) {
		s := newBootStage(t, 1)
		url := s.addMySQL()
		s.must(table + "CREATE USER web; GRANT SELECT, INSERT ON drafts TO web")
		s.shell("fencekv mysql protect shop.drafts --lock shedlock/notes --runner shop@% --shared-with web")
		s.runTwoPools("JOBS_URL="+url+"?user=shop", "WEB_URL="+url+"?user=web", "REFUSAL=INSERT command denied")
	})
}

func (s *bootStage) runTwoPools(variables ...string) {
	t := s.t
	recipe := page.Section(bootGuide(t), "Fail closed")
	check(t, os.WriteFile(s.dir+"/Pools.java", []byte(bootPoolsImports+page.Code(recipe, "java")[0]), 0o644))
	check(t, os.WriteFile(s.dir+"/application.yaml", []byte(page.Code(recipe, "yaml")[0]), 0o644))
	check(t, os.CopyFS(s.dir, os.DirFS("testdata/boot-closed")))
	s.runCases("Closed", variables...)
}
