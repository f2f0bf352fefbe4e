import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";

import { run } from "../harness/child-process";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";
import { TestAuthority } from "../harness/test-authority";

// Node reads the CAs of the system once, so this takes processes. SSL_CERT_FILE stands for the system's file.
it("trusts a server of S3 only if the system knows its CA", async () => {
  await using directory = await temporaryDirectory("trust");
  const authority = new TestAuthority("company");
  await using server = createServer(authority.issue(), (_request, response) =>
    response.end("<ListBucketResult></ListBucketResult>"),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  const from = `s3://b?endpoint=https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const environment = {
    AWS_ACCESS_KEY_ID: "k",
    AWS_SECRET_ACCESS_KEY: "s",
    SSL_CERT_FILE: join(directory.path, "ca.crt"),
  };
  const listWith = ({ pair }: TestAuthority) => {
    writeFileSync(environment.SSL_CERT_FILE, pair.cert);
    return run(nodeExecutable, [serviceMain("quorate"), "backup", "list", "--from", from], {
      environment,
      timeoutMs: 30_000,
    });
  };
  expect((await listWith(new TestAuthority("other"))).stderr).toContain("certificate");
  expect(await listWith(authority)).toMatchObject({ exitCode: 0 });
});
