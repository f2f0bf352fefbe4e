import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { s3FilesFromEnv, useS3Files } from "./s3-files";

describe("a service's files for S3", () => {
  let directory: string;
  let credentialsFile: string;
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), "s3-files-"));
    credentialsFile = join(directory, "credentials");
    writeFileSync(
      credentialsFile,
      "[default]\ncredential_process = false\n[agent]\naws_access_key_id = id\naws_secret_access_key = secret\n",
    );
  });
  afterAll(() => rmSync(directory, { recursive: true }));

  it("lend their keys for a while", async () => {
    const env = {};
    {
      using _files = await useS3Files(
        { credentialsFile, profile: "agent", caBundle: join(directory, "gone") },
        env,
      );
      expect(env).toEqual({ AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" });
    }
    expect(env).toEqual({});
  });

  it("lend the endpoint, the region and the CA of their profile, also to an operator with other settings", async () => {
    const configFile = join(directory, "config");
    writeFileSync(
      configFile,
      `\ufeff[profile agent] # backups\r\nregion=north\r\nca_bundle = ${configFile}\r\nservices = own\r\n[services own]\r\ns3 =\r\n  endpoint_url = https://s3.test\r\n`,
    );
    const own = { AWS_ACCESS_KEY_ID: "own", AWS_REGION: "south" };
    const env = { ...own };
    {
      const service = {
        AWS_SHARED_CREDENTIALS_FILE: credentialsFile,
        AWS_CONFIG_FILE: configFile,
        AWS_PROFILE: "agent",
      };
      using _files = await useS3Files(s3FilesFromEnv(service), env);
      expect(env).toEqual({
        ...own,
        AWS_REGION: "north",
        AWS_CA_BUNDLE: configFile,
        AWS_ENDPOINT_URL_S3: "https://s3.test",
      });
    }
    expect(env).toEqual(own);
  });

  it("hold no secret, so keys and proxies come only from the variables of a service on this machine", async () => {
    const keys = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };
    const variables = {
      ...keys,
      AWS_ENDPOINT_URL: "https://me:secret@s3.test",
      https_proxy: "http://me:secret@proxy.test",
      HTTP_PROXY: "proxy.test",
    };
    expect(s3FilesFromEnv(variables)).toEqual({ endpoint: "https://s3.test/" });
    const env = { http_proxy: "" };
    using _files = await useS3Files({ variables }, env);
    expect(env).toEqual({ ...keys, http_proxy: "", HTTPS_PROXY: variables.https_proxy });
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
