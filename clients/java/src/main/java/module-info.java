/** The client of fencekv. Start with {@link io.fencekv.Fencekv}. */
@SuppressWarnings("module") // the starter is built after it
module io.fencekv {
  requires transitive java.sql;

  exports io.fencekv;
  exports io.fencekv.internal to fencekv.spring.boot.starter;
}
