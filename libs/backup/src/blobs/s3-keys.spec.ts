import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as turn } from "node:timers/promises";
import { VirtualTime } from "@quorate/base";
import { useAwsEnvironment } from "../../testing/aws-environment";
import type { BlobStore } from "./blob-store";
import { openBlobStore } from "./open-blob-store";
import { s3Expiries } from "./s3-expiries";
import { S3Keys } from "./s3-keys";

describe("the keys of a bucket", () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-keys-"));
  const file = join(directory, "credentials");
  const write = (id: string): void =>
    writeFileSync(file, `[default]\naws_access_key_id=${id}\naws_secret_access_key=s\n`);
  let [valid, status] = ["", 403];
  let paths: string[];
  const server = createServer(({ headers, url = "" }, response) => {
    paths.push(url);
    response.writeHead(headers.authorization?.includes(`Credential=${valid}/`) ? 200 : status).end();
  });
  const open = (): Promise<BlobStore> => {
    const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    useAwsEnvironment({
      AWS_SHARED_CREDENTIALS_FILE: file,
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `${address}/container`,
    });
    return openBlobStore(`s3://bucket?endpoint=${address}`);
  };

  beforeAll(() => once(server.listen(0, "127.0.0.1"), "listening"));
  beforeEach(() => {
    [valid, status, paths] = ["old", 403, []];
    write("old");
  });
  afterAll(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });

  it.each([400, 403])("are read again when the server answers %d", async (refusal) => {
    await using store = await open();
    status = refusal;
    for (valid of ["second", "third"]) {
      write(valid);
      await expect(store.delete("a")).resolves.toBeUndefined();
    }
  });

  it.each([
    ["missing", () => rmSync(file)],
    ["half written", () => writeFileSync(file, "[default]\naws_access_key_id=ne")],
    ["not valid yet", () => write("new")],
  ])("stay in use while the new ones are %s", async (_, change) => {
    await using store = await open();
    change();
    valid = "none"; // a refusal makes it read the file
    await expect(store.delete("a")).rejects.toThrow("403");
    valid = "old";
    await store.delete("a");
    write((valid = "new"));
    await store.delete("a");
    expect(paths).not.toContain("/container");
  });

  it("tell their expiry while the bucket is open", async () => {
    const store = await open();
    const Expiration = new Date(Date.now() + 3_600_000);
    valid = "temporary";
    writeFileSync(
      `${file}.json`,
      JSON.stringify({ Version: 1, AccessKeyId: valid, SecretAccessKey: "s", Expiration }),
    );
    writeFileSync(file, `[default]\ncredential_process=cat ${file}.json\n`);
    await store.delete("a");
    expect(s3Expiries()).toEqual([{ source: "S3", expiresAt: +Expiration, renewBy: +Expiration - 240_000 }]);
    await store[Symbol.asyncDispose]();
    expect(s3Expiries()).toEqual([]);
  });

  it("follow a changed file without a request or a refusal", async () => {
    const clock = new VirtualTime();
    const providerOf = (accessKeyId: string) => () => Promise.resolve({ accessKeyId, secretAccessKey: "s" });
    const renewal = {
      initialFileContent: "old",
      readCredentialFiles: () => Promise.resolve("new"),
      newProvider: () => providerOf("new"),
    };
    const keys = new S3Keys({ credentials: providerOf("old"), renewal }, clock);
    keys.expiry();
    await turn();
    expect(await keys.use((provider) => provider())).toMatchObject({ accessKeyId: "new" });
  });
});
