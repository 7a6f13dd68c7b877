"""If these fail, secrets leak, or a program must restart when its credential is renewed."""

import os
import shutil
import sys
import tempfile
import time
from pathlib import Path
from unittest import mock

import fencekv
from support import PATIENCE, Story, cli, in_thread, shared_cluster, wait_for


class Access(Story):
    def setUp(self):
        self.cluster = shared_cluster(tls=True, access=True)
        self.tls = Path(self.cluster.facts["tlsDir"])
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)

    def admin(self, *args):
        flags = "--addr", self.cluster.endpoints[0], "--cacert", self.tls / "ca.pem"
        return cli(*flags, *args, FENCEKV_AUTH_TOKEN=self.cluster.facts["secret"])

    def connect(self, **options):
        return fencekv.Client(self.cluster.endpoints, cacert=self.tls / "ca.pem", **options)

    def test_secret_needs_tls(self):
        """Go: TestCredentialNeedsTLS. These clients never connect."""
        for url in "http://n1.example", "192.0.2.1:8700", "localhost:1,localhost.example:1":
            self.raises(ValueError, fencekv.Client, url, auth_token="s")
            with mock.patch.dict(os.environ, FENCEKV_INSECURE_ALLOW_PLAINTEXT="true"):
                fencekv.Client(url, auth_token="s")
        fencekv.Client("https://n1.example,localhost:1,127.0.0.1:1,[::1]:1", auth_token="s")
        self.assertNotIn("fkv", str(self.raises(ValueError, self.connect, auth_token="fkv\nx")))

    def test_wrong_server(self):
        """The client talks only to a server that proves its name, and says what is wrong."""
        url, ca = self.cluster.endpoints[0], self.tls / "ca.pem"
        for kv, why in [
            (fencekv.Client(url), "CERTIFICATE_VERIFY_FAILED"),
            (fencekv.Client(url.replace("127.0.0.1", "127.1"), cacert=ca), "mismatch"),
            (fencekv.Client(url.replace("https", "http")), "only HTTPS"),
        ]:
            self.assertIn(why, str(self.raises(fencekv.UnavailableError, kv.put, "k", "")))

    def test_renewed_credential(self):
        """Go: TestRenewedCredential, TestLeaseEndsWithTheRight."""
        file = self.folder / "secret"
        self.admin("access", "grant", "bill", "bill/", "read,write,lock")
        self.admin("access", "secret", "bill", file)
        kv, old = self.connect(auth_token_file=file), file.read_text().strip()
        self.raises(fencekv.AccessError, kv.get, "k")
        lease, watch = kv.lock("bill/", ttl=900), kv.watch("bill/")
        self.assertEqual(lease.put("bill/k", "1").revision, next(watch).revision)
        self.admin("access", "secret", "bill", file)
        self.admin("access", "revoke", old)
        self.assertEqual(lease.put("bill/k", "2").revision, next(watch).revision)
        self.admin("access", "revoke", "bill")
        self.raises(fencekv.AccessError, next, watch)
        with mock.patch("time.time", return_value=time.time() + 400):
            self.raises(fencekv.LeaseLostError, lease.sleep, PATIENCE)

    def test_secret_from_any_editor(self) -> None:
        """Windows PowerShell saves UTF-16, and Notepad may add a byte order mark."""
        file, secret = self.folder / "secret", self.cluster.facts["secret"]
        for encoding in "utf-8", "utf-16-le", "utf-16-be":
            file.write_bytes(f"\ufeff{secret}\r\n".encode(encoding))
            with self.subTest(encoding), self.connect(auth_token_file=file, timeout=45) as kv:
                self.raises(fencekv.NotFoundError, kv.get, "missing")
        cut_off = secret.encode("utf-16")[:-1]
        for data in cut_off, *map(secret.encode, ["utf-16-le", "utf-32", "utf-32-be"]):
            file.write_bytes(data)
            refusal = self.raises(ValueError, self.connect, auth_token_file=file)
            self.assertIn("Save it as UTF-8", str(refusal))

    def test_certificates_are_read_again(self):
        """Go: TestCertificatesAreReadAgain."""
        cli("tls", "init", self.tls, "--client", "next")
        for name in "web", "next":
            self.admin("access", "grant", name, name + "/", "read,write")
        shutil.copytree(self.tls / "clients/web", self.folder, dirs_exist_ok=True)
        files = {f"FENCEKV_{name.upper()}": f"{self.folder}/{name}.pem" for name in ("cert", "key")}
        with mock.patch.dict(os.environ, files):
            kv = self.connect()
        self.raises(fencekv.AccessError, kv.put, "next/k", "")
        shutil.copy(self.tls / "clients/next/cert.pem", self.folder)
        with mock.patch("fencekv._transport._REREAD_AFTER", 0):
            kv.put("web/k", "the key doesn't fit yet")
        shutil.copy(self.tls / "clients/next/key.pem", self.folder)
        wait_for(lambda: not in_thread(kv.put, "next/k", "").exception())

    def test_under_fencekv_lock(self):
        """The client understands the variables that the command line sets."""
        code = (
            "import fencekv, os\n"
            'fencekv.Client().put("job", "done", token=int(os.environ["FENCEKV_FENCE_TOKEN"]))'
        )
        self.admin("lock", "job", "--", sys.executable, "-c", code)
        self.assertEqual(self.admin("get", "job").strip(), "done")
