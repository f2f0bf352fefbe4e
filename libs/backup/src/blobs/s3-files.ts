/**
 * Lets a command open a bucket with the settings that a service uses for it, so that nobody has to look them
 * up during a disaster.
 */
import { access } from "node:fs/promises";
import { devNull } from "node:os";
import { resolve } from "node:path";
import * as z from "zod";
import { readProfile, type Profile } from "./s3-profile";

/**
 * The S3 settings of a service: paths and names, never a secret. Agents report them, and members store them.
 */
export const S3_FILES = z.object({
  credentialsFile: z.string().optional(),
  configFile: z.string().optional(),
  profile: z.string().optional(),
  caBundle: z.string().optional(),
  endpoint: z.string().optional(),
  region: z.string().optional(),
});

type Variables = Readonly<Record<string, string | undefined>>;

export interface S3Files extends Readonly<z.infer<typeof S3_FILES>> {
  /**
   * All environment variables of a service on this machine, from its settings. They add its proxies and keys,
   * which may be secret.
   */
  readonly variables?: Variables | undefined;
}

/** If one of these variables is set, the operator has chosen the credentials. */
const CREDENTIAL_VARIABLES = [
  "AWS_ACCESS_KEY_ID",
  "AWS_PROFILE",
  "AWS_SHARED_CREDENTIALS_FILE",
  "AWS_WEB_IDENTITY_TOKEN_FILE",
];
const PROXY_VARIABLES = ["HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"];

/** Returns the settings in these variables that are no secret, or `undefined` if there are none. */
export function s3FilesFromEnv(env: Variables): S3Files | undefined {
  const { AWS_SHARED_CREDENTIALS_FILE: credentials, AWS_CONFIG_FILE: config, AWS_PROFILE: profile } = env;
  const bundle = env["AWS_CA_BUNDLE"];
  const endpoint = URL.parse(env["AWS_ENDPOINT_URL_S3"] || env["AWS_ENDPOINT_URL"] || "");
  const region = env["AWS_REGION"] || env["AWS_DEFAULT_REGION"];
  const files = {
    ...(credentials && { credentialsFile: resolve(credentials) }),
    ...(config && { configFile: resolve(config) }),
    ...((credentials || config) && profile && { profile }),
    ...(bundle && { caBundle: resolve(bundle) }),
    ...(endpoint && { endpoint: `${endpoint.origin}${endpoint.pathname}` }),
    ...(region && { region }),
  };
  return Object.keys(files).length === 0 ? undefined : files;
}

/**
 * Sets the variables of the AWS tools until the result is disposed of. The service's endpoint and region
 * always count, because they say which bucket is meant. The operator's own credentials, CA and proxies stay,
 * and missing files are left out.
 */
export async function useS3Files(files: S3Files | undefined, env = process.env): Promise<Disposable> {
  const added = Object.entries(files === undefined ? {} : await variablesFor(files, env)).filter(
    ([, value]) => value,
  );
  const before = added.map(([name]) => [name, env[name]] as const);
  Object.assign(env, Object.fromEntries(added));
  return {
    [Symbol.dispose]: () => {
      for (const [name, value] of before)
        if (value === undefined) delete env[name];
        else env[name] = value;
    },
  };
}

/**
 * Returns the environment variables for a service's settings. It passes on single values, not the files:
 * those can name a program to run, and root must not run what the service's user has written.
 */
async function variablesFor(files: S3Files, ownEnv: Variables): Promise<Variables> {
  const { credentialsFile: filepath = devNull, configFile: configFilepath = devNull, variables = {} } = files;
  const profile = (await readProfile({ filepath, configFilepath }, files.profile ?? "default")) ?? {};
  const bundle = files.caBundle ?? profile["ca_bundle"] ?? variables["NODE_EXTRA_CA_CERTS"];
  const valueIn = (all: Variables, name: string): string | undefined => all[name.toLowerCase()] ?? all[name];
  const proxies = PROXY_VARIABLES.filter((name) => valueIn(ownEnv, name) === undefined);
  return {
    AWS_ENDPOINT_URL_S3: files.endpoint ?? profile["endpoint_url"],
    AWS_REGION: files.region ?? profile["region"],
    ...(bundle && !ownEnv["AWS_CA_BUNDLE"] && (await isReadable(bundle)) && { AWS_CA_BUNDLE: bundle }),
    ...Object.fromEntries(proxies.map((name) => [name, valueIn(variables, name)])),
    ...(!CREDENTIAL_VARIABLES.some((name) => ownEnv[name]) && findAccessKeys(variables, profile)),
  };
}

function findAccessKeys(variables: Variables, profile: Profile): Variables | undefined {
  const names = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
  return [(name: string) => variables[name], (name: string) => profile[name.toLowerCase()]]
    .map((valueOf) => Object.fromEntries(names.map((name) => [name, valueOf(name)])))
    .find((keys) => keys["AWS_ACCESS_KEY_ID"] && keys["AWS_SECRET_ACCESS_KEY"]);
}

function isReadable(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
