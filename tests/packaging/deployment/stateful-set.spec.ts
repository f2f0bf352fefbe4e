import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";

import { readReplicas } from "../../../services/raft-node/src/membership/stateful-set";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { TestAuthority } from "../../harness/test-authority";

// An intermediate CA, whose root the pod doesn't get.
const authority = new TestAuthority("kubernetes", new TestAuthority("company"));

/**
 * Asks a server that answers like an API server that is busy at first. tests/kubernetes asks the real one.
 */
async function ask(spec: object, changes: Readonly<Record<string, string>> = {}): Promise<number> {
  await using directory = await temporaryDirectory("account");
  const files = { token: "secret", namespace: "store", "ca.crt": authority.pair.cert, ...changes };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory.path, name), text);
  let requests = 0;
  await using server = createServer(authority.issue(), ({ url, headers }, response) => {
    const isKnown = url === "/apis/apps/v1/namespaces/store/statefulsets/db/scale";
    response.statusCode = headers.authorization !== "Bearer secret" ? 401 : isKnown ? 200 : 404;
    if ((requests += 1) === 1) response.statusCode = 429;
    response.end(JSON.stringify({ spec }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const port = String((server.address() as AddressInfo).port);
  return await readReplicas("db", directory.path, {
    KUBERNETES_SERVICE_HOST: "127.0.0.1",
    KUBERNETES_SERVICE_PORT: port,
  });
}

describe("the scale of a StatefulSet", () => {
  it("is its number of replicas, or 0 if the API server names none", async () => {
    expect([await ask({ replicas: 3 }), await ask({})]).toEqual([3, 0]);
  });

  it.each([
    ["with a wrong token", { token: "old" }, /with 401/],
    ["once it is deleted", { namespace: "other" }, /with 404/],
    ["if another CA signs the server", { "ca.crt": new TestAuthority("other").pair.cert }, /certificate/],
  ])("is unknown %s", async (_, changes, reason) => {
    await expect(ask({ replicas: 1 }, changes)).rejects.toThrow(reason);
  });
});
