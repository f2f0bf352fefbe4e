import { readProxySettings } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import { fromIni } from "@aws-sdk/credential-provider-ini";
import { defaultProvider } from "@aws-sdk/credential-provider-node";
import { fromTokenFile } from "@aws-sdk/credential-provider-web-identity";
import { loadSharedConfigFiles } from "@smithy/core/config";
import { BlobStoreError } from "./errors";
import { INVALID_ENDPOINT_MESSAGE, parseEndpoint, s3AddressProblem } from "./s3-address";
import { ProxyChoosingHandler, createTrustContext, type ConnectionSettings } from "./s3-connections";
import {
  homeProfileFiles,
  readProfile,
  refuseLargeFiles,
  type Profile,
  type ProfileFiles,
} from "./s3-profile";

/** Returns the current keys. It renews them only if they have an expiry. */
export type KeyProvider = ReturnType<typeof fromIni>;

export interface KeySource {
  readonly credentials: KeyProvider;
  /** How to pick up rotated keys. Missing for keys from environment variables, which can't change. */
  readonly renewal?: {
    /** Returns a text that changes with the files that the keys come from. */
    readonly readFiles: () => Promise<string>;
    /** The result of `readFiles` before the first use of `credentials`. */
    readonly firstFiles: string;
    readonly newProvider: () => KeyProvider;
  };
}

/** The resolved settings for one prefix of a bucket. */
export interface S3Config extends KeySource {
  readonly bucket: string;
  /** A prefix for all names, with a slash at the end; empty: none. */
  readonly prefix: string;
  /** The prefix as it stands in a URL, with `%20` for a space. */
  readonly escapedPrefix: string;
  /** `undefined`: Amazon's own, which depends on the region. */
  readonly endpoint: string | undefined;
  readonly region: string;
  readonly connections: ConnectionSettings;
}

/** These names stand for all regions of Amazon. */
const AMAZON_GLOBAL_HOSTS = ["s3.amazonaws.com", "s3.cn-north-1.amazonaws.com.cn"];
/** Limits for the service that exchanges an identity for credentials, in milliseconds. */
const EXCHANGE_LIMITS = { connectionTimeout: 5000, requestTimeout: 15_000, throwOnRequestTimeout: true };

/**
 * Parses an `s3://` address. Settings that it doesn't give come from the variables and files of the AWS
 * tools.
 *
 * @throws {BlobStoreError}
 */
export async function resolveS3Config(
  url: URL,
  warn: (text: string) => void = () => undefined,
): Promise<S3Config> {
  const { env } = process;
  const displayUrl = `s3://${url.host}${url.pathname}`;
  const problem = s3AddressProblem(url);
  if (problem !== undefined) throw new BlobStoreError(displayUrl, problem);
  const profile = await readActiveProfile(displayUrl, warn);
  // The SDK would not read AWS_DEFAULT_REGION, and has no default.
  const region = env["AWS_REGION"] || env["AWS_DEFAULT_REGION"] || profile["region"] || "us-east-1";
  const address =
    url.searchParams.get("endpoint") ??
    (env["AWS_ENDPOINT_URL_S3"] || env["AWS_ENDPOINT_URL"] || profile["endpoint_url"]);
  const endpoint = parseEndpoint(address ?? `https://${AMAZON_GLOBAL_HOSTS[0]}`);
  if (endpoint === undefined) throw new BlobStoreError(displayUrl, INVALID_ENDPOINT_MESSAGE);
  const path = url.pathname.replace(/^\/+|\/+$/g, "");
  const escapedPrefix = path === "" ? "" : `${path}/`;
  const trust = await createTrustContext(env["AWS_CA_BUNDLE"] || profile["ca_bundle"], warn);
  const connections = { trust, proxies: readProxySettings(env, "S3", warn) };
  const endpointPath = endpointBasePath(endpoint, url.host, warn);
  return {
    bucket: url.host,
    prefix: escapedPrefix.replace(/(?:%[\da-f]{2})+/gi, unescaped),
    escapedPrefix,
    endpoint: AMAZON_GLOBAL_HOSTS.includes(endpoint.host) ? undefined : `${endpoint.origin}${endpointPath}`,
    region: url.searchParams.get("region") || region,
    ...(await createKeySource(region, connections)),
    connections,
  };
}

function unescaped(escapes: string): string {
  try {
    return decodeURIComponent(escapes);
  } catch {
    return escapes; // they are not UTF-8, so the percent sign was meant as it is
  }
}

/**
 * Returns the path that comes before the bucket in each request. Some providers show an endpoint with the
 * bucket in it.
 */
function endpointBasePath(endpoint: URL, bucket: string, warn: (text: string) => void): string {
  const path = endpoint.pathname.replace(/\/+$/, "");
  if (path === "" || (path.split("/")[1] !== bucket && !AMAZON_GLOBAL_HOSTS.includes(endpoint.host)))
    return path;
  warn(
    `the path ${path} of the S3 endpoint is ignored: bucket and prefix come from s3://BUCKET/PREFIX. Use ${endpoint.origin}`,
  );
  return "";
}

function profileFiles(): ProfileFiles {
  const { env } = process;
  const home = homeProfileFiles();
  return {
    filepath: env["AWS_SHARED_CREDENTIALS_FILE"] || home.filepath,
    configFilepath: env["AWS_CONFIG_FILE"] || home.configFilepath,
  };
}

/**
 * @throws {BlobStoreError} `AWS_PROFILE` names no profile. The SDK would go on to other credentials, such as
 *   those of the machine.
 */
async function readActiveProfile(displayUrl: string, warn: (text: string) => void): Promise<Profile> {
  const files = profileFiles();
  const name = process.env["AWS_PROFILE"];
  const profile = await readProfile(files, name || "default", warn);
  if (name && profile === undefined)
    throw new BlobStoreError(
      displayUrl,
      `there is no profile "${name}" (AWS_PROFILE) in ${files.filepath} and ${files.configFilepath}`,
    );
  return profile ?? {};
}

/**
 * Returns the SDK's chain of credentials, but in the order of the AWS command line: keys in variables come
 * before `AWS_PROFILE`, and a web identity comes before the profile `default`.
 */
async function createKeySource(region: string, connections: ConnectionSettings): Promise<KeySource> {
  const { env } = process;
  // A Secret of Kubernetes that was made from a file often ends with a newline.
  const accessKeyId = env["AWS_ACCESS_KEY_ID"]?.trim();
  const secretAccessKey = env["AWS_SECRET_ACCESS_KEY"]?.trim();
  const sessionToken = env["AWS_SESSION_TOKEN"]?.trim();
  if (accessKeyId && secretAccessKey)
    return {
      credentials: async () => ({ accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) }),
    };
  // Only STS and SSO get these options. The SDK fetches container and instance credentials without a proxy.
  const clientConfig = { region, requestHandler: new ProxyChoosingHandler(connections, EXCHANGE_LIMITS) };
  const tokenFile = env["AWS_WEB_IDENTITY_TOKEN_FILE"];
  if (!env["AWS_PROFILE"] && tokenFile && env["AWS_ROLE_ARN"]) {
    const newProvider = (): KeyProvider =>
      fromTokenFile({ roleSessionName: env["AWS_ROLE_SESSION_NAME"] || "quorate", clientConfig });
    await refuseLargeFiles([tokenFile]);
    const readFiles = (): Promise<string> => readSmallFileAsync(tokenFile).then(String, () => "");
    return { credentials: newProvider(), renewal: { readFiles, firstFiles: await readFiles(), newProvider } };
  }
  // A forgotten setting must not send backups out under the machine's role. The SDK has no other switch for
  // that than this variable.
  if (!env["AWS_EC2_METADATA_SERVICE_ENDPOINT"]) env["AWS_EC2_METADATA_DISABLED"] ||= "true";
  const settings = { ...profileFiles(), ignoreCache: true, clientConfig };
  const readFiles = async (): Promise<string> => JSON.stringify(await loadSharedConfigFiles(settings));
  return {
    credentials: defaultProvider(settings),
    // The whole chain would go on to the identity of the container or the machine while a file is missing.
    renewal: { readFiles, firstFiles: await readFiles(), newProvider: () => fromIni(settings) },
  };
}
