import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { useAwsEnvironment } from "../../testing/aws-environment";
import { BlobStoreError } from "./errors";
import { locateBlobStore, openBlobStore } from "./open-blob-store";
import { resolveS3Config, type S3Config } from "./s3-config";

const home = mkdtempSync(join(tmpdir(), "quorate-aws-"));
const [credentialsFile, tokenFile] = [join(home, "credentials"), join(home, "token")];
mkdirSync(join(home, ".aws"));
writeFileSync(
  join(home, ".aws", "config"),
  "[default]\nregion = eu-west-1\n[profile ops]\nregion = eu-north-1\nendpoint_url = http://files:9000\n" +
    "[profile own]\nservices = ours\nendpoint_url = http://all\n[services ours]\nsts =\n  endpoint_url = http://sts\ns3 =\n  endpoint_url = http://ours\n",
);
writeFileSync(
  credentialsFile,
  "[default]\naws_access_key_id = d\naws_secret_access_key = ds\n[ops]\naws_access_key_id = o\naws_secret_access_key = os\n",
);
writeFileSync(tokenFile, "the-token");
afterAll(() => rmSync(home, { recursive: true, force: true }));

const FILES = { HOME: home, AWS_SHARED_CREDENTIALS_FILE: credentialsFile };
const KEYS = { AWS_ACCESS_KEY_ID: "k", AWS_SECRET_ACCESS_KEY: "ks" };

type Environment = Readonly<Record<string, string>>;

function placeOf(environment: Environment, address = "s3://b"): Promise<S3Config> {
  useAwsEnvironment(environment);
  return resolveS3Config(new URL(address));
}

async function credentialsOf(environment: Environment): ReturnType<S3Config["credentials"]> {
  return await (await placeOf(environment)).credentials();
}

describe("the settings of the AWS tools", () => {
  it.each<[Environment, string | undefined, string | undefined]>([
    [{ HOME: "/dev/null" }, "us-east-1", undefined],
    [FILES, "eu-west-1", undefined],
    [{ ...FILES, AWS_PROFILE: "ops" }, "eu-north-1", "http://files:9000"],
    [{ ...FILES, AWS_PROFILE: "own" }, "us-east-1", "http://ours"],
    [{ ...FILES, AWS_PROFILE: "own", AWS_ENDPOINT_URL: "http://b" }, "us-east-1", "http://b"],
    [{ ...FILES, AWS_DEFAULT_REGION: "a", AWS_ENDPOINT_URL: "http://b" }, "a", "http://b"],
    [
      {
        ...{ ...FILES, AWS_DEFAULT_REGION: "a", AWS_REGION: "c" },
        ...{ AWS_ENDPOINT_URL: "http://b", AWS_ENDPOINT_URL_S3: "http://d" },
      },
      "c",
      "http://d",
    ],
  ])("give region and endpoint with %j", async (environment, region, endpoint) => {
    expect(await placeOf(environment)).toMatchObject({ region, endpoint });
  });

  it.each<[Environment, string | undefined]>([
    [FILES, "d"],
    [{ ...FILES, AWS_PROFILE: "ops" }, "o"],
    [{ ...FILES, AWS_PROFILE: "ops", ...KEYS }, "k"],
  ])("give credentials with %j", async (environment, accessKeyId) => {
    expect((await credentialsOf(environment)).accessKeyId).toBe(accessKeyId);
  });

  it("give keys without their last newline", async () => {
    const keys = { AWS_ACCESS_KEY_ID: "k\n", AWS_SECRET_ACCESS_KEY: "s\r\n", AWS_SESSION_TOKEN: "t\n" };
    expect(await credentialsOf(keys)).toEqual({ accessKeyId: "k", secretAccessKey: "s", sessionToken: "t" });
  });

  // No credentials are asked for here, so nothing is dialed.
  it.each<[Environment, string | undefined]>([
    [{}, "true"],
    [{ AWS_EC2_METADATA_DISABLED: "false" }, "false"],
    [{ AWS_EC2_METADATA_SERVICE_ENDPOINT: "http://127.0.0.1:1" }, undefined],
  ])("allow the machine's role only on request: %j", async (environment, disabled) => {
    useAwsEnvironment({});
    delete process.env["AWS_EC2_METADATA_DISABLED"];
    Object.assign(process.env, environment);
    await resolveS3Config(new URL("s3://b"));
    expect(process.env["AWS_EC2_METADATA_DISABLED"]).toBe(disabled);
  });

  it("give no credentials if there are none", async () => {
    await expect(credentialsOf({})).rejects.toMatchObject({ name: "CredentialsProviderError" });
  });

  it("give the credentials of a container", async () => {
    const agent = createServer(({ headers }, response) => {
      const Expiration = new Date(Date.now() + 3_600_000).toISOString();
      response.end(
        JSON.stringify({ AccessKeyId: "c", SecretAccessKey: "cs", Token: headers.authorization, Expiration }),
      );
    });
    await new Promise<void>((resolve) => void agent.listen(0, "127.0.0.1", resolve));
    try {
      const credentials = await credentialsOf({
        AWS_CONTAINER_CREDENTIALS_FULL_URI: `http://127.0.0.1:${(agent.address() as AddressInfo).port}/`,
        AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenFile,
      });
      expect(credentials).toMatchObject({
        accessKeyId: "c",
        secretAccessKey: "cs",
        sessionToken: "the-token",
      });
    } finally {
      agent.closeAllConnections();
      agent.close();
    }
  });

  it("name a profile that doesn't exist", async () => {
    await expect(placeOf({ ...FILES, AWS_PROFILE: "opps" })).rejects.toThrow(
      `there is no profile "opps" (AWS_PROFILE) in ${credentialsFile}`,
    );
  });

  it("exchange a web identity for credentials", async () => {
    let asked = "";
    const exchange = createServer((request, response) => {
      request.setEncoding("utf8").on("data", (text: string) => (asked += text));
      request.on("end", () =>
        response.writeHead(200, { "content-type": "text/xml" }).end(`
          <AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
            <AssumeRoleWithWebIdentityResult><Credentials>
              <AccessKeyId>w</AccessKeyId><SecretAccessKey>ws</SecretAccessKey><SessionToken>wt</SessionToken>
              <Expiration>${new Date(Date.now() + 3_600_000).toISOString()}</Expiration>
            </Credentials></AssumeRoleWithWebIdentityResult>
          </AssumeRoleWithWebIdentityResponse>`),
      );
    });
    await new Promise<void>((resolve) => void exchange.listen(0, "127.0.0.1", resolve));
    try {
      const credentials = await credentialsOf({
        ...FILES,
        AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile,
        AWS_ROLE_ARN: "arn:aws:iam::123456789012:role/backups",
        AWS_ENDPOINT_URL_STS: `http://127.0.0.1:${(exchange.address() as AddressInfo).port}`,
      });
      expect(credentials).toMatchObject({ accessKeyId: "w", secretAccessKey: "ws", sessionToken: "wt" });
      expect(Object.fromEntries(new URLSearchParams(asked))).toMatchObject({
        Action: "AssumeRoleWithWebIdentity",
        WebIdentityToken: "the-token",
        RoleSessionName: "quorate",
      });
    } finally {
      exchange.closeAllConnections();
      exchange.close();
    }
  });
});

describe("an address of S3", () => {
  it.each(["a b", "Zürich", "a+b", "100%", "5%abc d"])(
    "keeps the prefix %j, also for other processes",
    async (prefix) => {
      useAwsEnvironment({});
      const { address } = await locateBlobStore(`s3://b/${prefix}`);
      expect((await placeOf({}, address)).prefix).toBe(`${prefix}/`);
    },
  );

  it("has endpoint, region and prefix", async () => {
    const address = "s3://b/a/c/?endpoint=http://127.0.0.1:9000&region=eu-north-1";
    expect(await placeOf({ AWS_REGION: "x", AWS_ENDPOINT_URL: "x" }, address)).toMatchObject({
      bucket: "b",
      prefix: "a/c/",
      endpoint: "http://127.0.0.1:9000",
      region: "eu-north-1",
    });
    for (const amazon of ["s3://b", "s3://b?endpoint=https://s3.amazonaws.com"])
      expect(await placeOf({}, amazon)).toMatchObject({
        prefix: "",
        endpoint: undefined,
      });
  });

  it.each<[Environment, string]>([
    [{}, "s3://b/a/?endpoint=https://s3.amazonaws.com&region=us-east-1"],
    [
      { AWS_ENDPOINT_URL: "http://u:secret@127.0.0.1:9000/s3", AWS_REGION: "r" },
      "s3://b/a/?endpoint=http://127.0.0.1:9000/s3&region=r",
    ],
  ])("is completed from %j for other processes", async (environment, address) => {
    useAwsEnvironment(environment);
    expect((await locateBlobStore("s3://b/a")).address).toBe(address);
  });

  it.each([
    ["s3://user:secret@b", /belong into/],
    ["s3://b?endpoint=nonsense", /endpoint/],
    ["s3:///prefix", /no bucket/],
    ["s3://b?ssl=no", /no parameter "ssl"/],
  ])("is refused: %s", async (address, why) => {
    const refusal = await placeOf({}, address).catch(String);
    expect(refusal).toMatch(why);
    expect(refusal).not.toContain("secret");
  });

  it.each(["ftp://host/x", "http://host", "file://host/x"])("is none: %s", async (address) => {
    await expect(openBlobStore(address)).rejects.toThrow(BlobStoreError);
  });
});
