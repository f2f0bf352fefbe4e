import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { useS3Files } from "./s3-files";

describe("a service's files for S3", () => {
  let folder: string;
  let credentialsFile: string;
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), "s3-files-"));
    credentialsFile = join(folder, "credentials");
    writeFileSync(
      credentialsFile,
      "[default]\ncredential_process = false\n[agent]\naws_access_key_id = id\naws_secret_access_key = secret\n",
    );
  });
  afterAll(() => rmSync(folder, { recursive: true }));

  it("lend their keys for a while", async () => {
    const env = {};
    {
      using _files = await useS3Files(
        { credentialsFile, profile: "agent", caBundle: join(folder, "gone") },
        env,
      );
      expect(env).toEqual({ AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" });
    }
    expect(env).toEqual({});
  });

  it.each([
    ["the operator has chosen credentials", "agent", { AWS_PROFILE: "own" }],
    ["the profile names a program", "default", {}],
  ])("change nothing if %s", async (_why, profile, before) => {
    const env = { ...before };
    using _files = await useS3Files({ credentialsFile, profile }, env);
    expect(env).toEqual(before);
  });
});
