import type { S3Files } from "@quorate/backup";
import { useAwsEnvironment } from "../../../../libs/backup/testing/aws-environment";
import { resolveStoreAddress, useS3Settings } from "./s3-settings";

const PROXY = "http://proxy.test:3128";
const s3Files = { endpoint: "https://s3.test", region: "north", variables: { HTTPS_PROXY: PROXY } };
const installed = () => [{ target: "s3://backups/prod", s3Files }];

describe("the S3 settings of an installed agent", () => {
  it.each<[string, string, S3Files | undefined, Record<string, string>, boolean]>([
    ["its target, typed by hand", "s3://backups/prod/", undefined, {}, true],
    [
      "its target, as a member remembers it",
      "s3://backups/prod?endpoint=https://s3.test&region=x",
      {},
      {},
      true,
    ],
    ["another prefix", "s3://backups/test", undefined, {}, false],
    ["a copy at another endpoint", "s3://backups/prod?endpoint=https://copy.test", undefined, {}, false],
    [
      "a copy that a variable names",
      "s3://backups/prod",
      undefined,
      { AWS_ENDPOINT_URL: "https://copy.test" },
      false,
    ],
  ])("are or aren't used for %s", async (_, target, known, variables, isUsed) => {
    useAwsEnvironment(variables);
    using _settings = await useS3Settings(target, known, installed);
    expect(process.env["HTTPS_PROXY"]).toBe(isUsed ? PROXY : undefined);
  });

  it("give the address that the agent reports, whatever the operator's variables say", async () => {
    useAwsEnvironment({ AWS_ENDPOINT_URL_S3: "https://other.test" });
    expect(await resolveStoreAddress("s3://backups/prod", s3Files)).toBe(
      "s3://backups/prod/?endpoint=https://s3.test&region=north",
    );
  });
});
