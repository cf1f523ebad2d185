"""HOLDFAST_TOKEN_FILE."""

import asyncio
import base64
import os
import subprocess
import tempfile
import traceback
import unittest
from pathlib import Path
from unittest import mock

from holdfast_lock import AsyncClient, Client

from .harness import BINARY, Server


def authorization(client):
    return dict(client._settings.servers[0].headers).get("Authorization")


class TokenFileTest(unittest.TestCase):
    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        self.file = Path(directory, "token")
        self.enterContext(mock.patch.dict(os.environ, {
            "HOLDFAST_TOKEN": "", "HOLDFAST_TOKEN_FILE": str(self.file),
        }))

    def test_file_is_read_once(self):
        auth = "--auth-file", str(self.file.with_name("auth.json"))
        self.file.write_bytes(subprocess.check_output(
            [BINARY, "token", "new", *auth, "--grant", "=lock", "me"]
        ))
        server = Server("-N", *auth)
        self.addCleanup(server.remove)
        os.environ["HOLDFAST_SERVER"] = server.url
        client, async_client = Client(), AsyncClient()
        self.file.unlink()
        self.assertEqual(client.lock("a").tokens[0].key, "a")
        grant = asyncio.run(async_client.lock("b"))
        self.assertEqual(grant.tokens[0].key, "b")

    def test_file_is_accepted_as_editors_save_it(self):
        for encoding in "utf-8", "utf-16-le", "utf-16-be":
            for text in "hf_1", "\ufeffhf_1\r\n", '\n "hf_1" \n\n':
                with self.subTest(encoding=encoding, text=text):
                    self.file.write_bytes(text.encode(encoding))
                    self.assertEqual(authorization(Client()), "Bearer hf_1")

    def test_other_settings_take_precedence_over_a_missing_file(self):
        self.assertEqual(authorization(Client(token="a")), "Bearer a")
        self.assertIsNone(authorization(Client("server")))
        os.environ["HOLDFAST_TOKEN"] = "b"
        self.assertEqual(authorization(Client()), "Bearer b")

    def test_error_names_the_path_but_not_the_contents(self):
        for content, reason in (
            (None, "No such file"),
            (b"\r\n", "is empty"),
            (b"s3cret\ns3cret", "only the access token"),
            (b"s3cret\xe9", "only the access token"),
            (b"HOLDFAST_TOKEN=s3cret", "only the access token"),
            (b"s3cret" * 20_000, "larger than 64 KiB"),
        ):
            if content:
                self.file.write_bytes(content)
            shown = self.failure()
            self.assertIn(reason, shown)
            self.assertIn(str(self.file), shown)
            self.assertNotIn("s3cret", shown)

    def test_endless_file_is_rejected(self):
        os.environ["HOLDFAST_TOKEN_FILE"] = "/dev/zero"
        self.assertIn("larger than 64 KiB", self.failure())

    def test_token_instead_of_a_path_is_not_shown(self):
        os.environ["HOLDFAST_TOKEN_FILE"] = "hf_A" + "s3cret" * 7
        shown = self.failure()
        self.assertIn("looks like a secret", shown)
        self.assertNotIn("s3cret", shown)

    def test_encoded_token_instead_of_a_path_is_not_shown(self):
        encoded = base64.b64encode(b"hf_A" + b"s3cret" * 7).decode()
        for path in encoded, f"/run/secrets/{encoded}":
            os.environ["HOLDFAST_TOKEN_FILE"] = path
            shown = self.failure()
            self.assertIn("looks like a secret", shown)
            self.assertNotIn(encoded, shown)

    def test_long_path_is_shown(self):
        path = "/Users/App/secrets/" + "0123456789abcdef" * 4
        os.environ["HOLDFAST_TOKEN_FILE"] = path
        self.assertIn(path, self.failure())

    def failure(self):
        """Returns what Python prints when the client cannot be created."""
        with self.assertRaises((OSError, ValueError)) as raised:
            Client()
        return "".join(traceback.format_exception(raised.exception))
