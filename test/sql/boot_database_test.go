package sql_test

import (
	"os"
	"testing"

	"github.com/fencekv/fencekv/test/kit/page"
)

const bootChecksImports = `package boot;
import io.fencekv.HealthCheck;
import io.fencekv.spring.LiveProperties;
import java.sql.DriverManager;
import java.util.function.Supplier;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.context.annotation.*;
`

// If this fails, the guide's health check lets a broken URL of the database roll out.
func TestBootDatabaseCheck(t *testing.T) {
	s := newBootStage(t, 1)
	url := s.addPostgres() + "?user=app"
	recipe := page.Section(bootGuide(t), "A health check")
	check(t, os.WriteFile(s.dir+"/Checks.java", []byte(bootChecksImports+page.Code(recipe, "java")[0]), 0o644))
	check(t, os.WriteFile(s.dir+"/application.yaml", []byte(page.Code(recipe, "yaml")[0]), 0o644))
	check(t, os.CopyFS(s.dir, os.DirFS("testdata/boot-database")))
	s.runCases("Databases", "JDBC_URL="+url)
}
