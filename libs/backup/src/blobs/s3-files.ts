/**
 * Lets a command-line tool open a bucket with the same S3 settings as a running service. So nobody has to
 * look these settings up during a disaster.
 */
import { access } from "node:fs/promises";
import { devNull } from "node:os";
import { resolve } from "node:path";
import * as z from "zod";
import { readProfile, type Profile } from "./s3-profile";

/**
 * The schema of a service's S3 settings. They are paths and names, never secrets. Backup agents report these
 * settings, and members store them.
 */
export const S3_FILES_SCHEMA = z.object({
  credentialsFile: z.string().optional(),
  configFile: z.string().optional(),
  profile: z.string().optional(),
  caBundle: z.string().optional(),
  endpoint: z.string().optional(),
  region: z.string().optional(),
});

type EnvironmentVariables = Readonly<Record<string, string | undefined>>;

/** A service's S3 settings: the paths of its AWS files, and its profile, endpoint and region. */
export interface S3Files extends Readonly<z.infer<typeof S3_FILES_SCHEMA>> {
  /**
   * All environment variables of a service on this machine, read from the service's settings. They supply its
   * proxies and access keys, which may be secret.
   */
  readonly variables?: EnvironmentVariables | undefined;
}

/** If one of these variables is set, the operator has chosen the credentials. */
const CREDENTIAL_VARIABLES = [
  "AWS_ACCESS_KEY_ID",
  "AWS_PROFILE",
  "AWS_SHARED_CREDENTIALS_FILE",
  "AWS_WEB_IDENTITY_TOKEN_FILE",
];
const PROXY_VARIABLES = ["HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"];

/** Extracts the non-secret S3 settings from environment variables. Returns `undefined` if there are none. */
export function s3FilesFromEnv(env: EnvironmentVariables): S3Files | undefined {
  const {
    AWS_SHARED_CREDENTIALS_FILE: credentialsPath,
    AWS_CONFIG_FILE: configPath,
    AWS_PROFILE: profile,
  } = env;
  const caBundlePath = env["AWS_CA_BUNDLE"];
  const endpoint = URL.parse(env["AWS_ENDPOINT_URL_S3"] || env["AWS_ENDPOINT_URL"] || "");
  const region = env["AWS_REGION"] || env["AWS_DEFAULT_REGION"];
  const settings = {
    ...(credentialsPath && { credentialsFile: resolve(credentialsPath) }),
    ...(configPath && { configFile: resolve(configPath) }),
    ...((credentialsPath || configPath) && profile && { profile }),
    ...(caBundlePath && { caBundle: resolve(caBundlePath) }),
    ...(endpoint && { endpoint: `${endpoint.origin}${endpoint.pathname}` }),
    ...(region && { region }),
  };
  return Object.keys(settings).length === 0 ? undefined : settings;
}

/**
 * Applies a service's S3 settings by setting the AWS environment variables, until the result is disposed of.
 * The service's endpoint and region always apply, because they identify the bucket. The operator's own
 * credentials, CA and proxies are not overridden, and missing files are ignored.
 */
export async function useS3Files(
  serviceSettings: S3Files | undefined,
  env = process.env,
): Promise<Disposable> {
  const variablesToSet = Object.entries(
    serviceSettings === undefined ? {} : await toEnvironmentVariables(serviceSettings, env),
  ).filter(([, value]) => value);
  const previousValues = variablesToSet.map(([name]) => [name, env[name]] as const);
  Object.assign(env, Object.fromEntries(variablesToSet));
  return {
    [Symbol.dispose]: () => {
      for (const [name, value] of previousValues)
        if (value === undefined) delete env[name];
        else env[name] = value;
    },
  };
}

/**
 * Returns the environment variables for a service's S3 settings. The variables don't point to the service's
 * AWS config files, but hold values that are copied out of those files. The reason is that a config file can
 * name a program to run. The service's user may have written the file, so root must not run that program.
 */
async function toEnvironmentVariables(
  serviceSettings: S3Files,
  ownEnv: EnvironmentVariables,
): Promise<EnvironmentVariables> {
  const {
    credentialsFile: filepath = devNull,
    configFile: configFilepath = devNull,
    variables: serviceEnv = {},
  } = serviceSettings;
  const profile =
    (await readProfile({ filepath, configFilepath }, serviceSettings.profile ?? "default")) ?? {};
  const caBundlePath = serviceSettings.caBundle ?? profile["ca_bundle"] ?? serviceEnv["NODE_EXTRA_CA_CERTS"];
  const readProxyVariable = (env: EnvironmentVariables, name: string): string | undefined =>
    env[name.toLowerCase()] ?? env[name];
  const unsetProxyVariables = PROXY_VARIABLES.filter((name) => readProxyVariable(ownEnv, name) === undefined);
  return {
    AWS_ENDPOINT_URL_S3: serviceSettings.endpoint ?? profile["endpoint_url"],
    AWS_REGION: serviceSettings.region ?? profile["region"],
    ...(caBundlePath &&
      !ownEnv["AWS_CA_BUNDLE"] &&
      (await isReadable(caBundlePath)) && { AWS_CA_BUNDLE: caBundlePath }),
    ...Object.fromEntries(unsetProxyVariables.map((name) => [name, readProxyVariable(serviceEnv, name)])),
    ...(!CREDENTIAL_VARIABLES.some((name) => ownEnv[name]) && findAccessKeys(serviceEnv, profile)),
  };
}

function findAccessKeys(
  serviceEnv: EnvironmentVariables,
  profile: Profile,
): EnvironmentVariables | undefined {
  const keyVariableNames = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
  return [(name: string) => serviceEnv[name], (name: string) => profile[name.toLowerCase()]]
    .map((valueOf) => Object.fromEntries(keyVariableNames.map((name) => [name, valueOf(name)])))
    .find((keys) => keys["AWS_ACCESS_KEY_ID"] && keys["AWS_SECRET_ACCESS_KEY"]);
}

function isReadable(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
