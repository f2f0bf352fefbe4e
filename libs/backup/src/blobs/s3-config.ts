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

/**
 * A credential provider of the AWS SDK, which returns the current access keys. It refreshes the keys only if
 * they have an expiry time.
 */
export type KeyProvider = ReturnType<typeof fromIni>;

/** The source of the S3 access keys, and the means to reload the keys after a rotation. */
export interface KeySource {
  readonly credentials: KeyProvider;
  /** How to pick up rotated keys. Missing for keys from environment variables, which can't change. */
  readonly renewal?: {
    /** Returns a fingerprint text that changes whenever the credential files change. */
    readonly readCredentialFiles: () => Promise<string>;
    /** The result of `readCredentialFiles` at the start, before the provider `credentials` was first used. */
    readonly initialFileContent: string;
    readonly newProvider: () => KeyProvider;
  };
}

/** The resolved settings for one prefix of a bucket. */
export interface S3Config extends KeySource {
  readonly bucket: string;
  /** The prefix of all object keys, with a slash at the end. It is empty if there is no prefix. */
  readonly prefix: string;
  /** The prefix as it stands in a URL, with `%20` for a space. */
  readonly escapedPrefix: string;
  /** The endpoint URL. `undefined` means Amazon's endpoint for the region. */
  readonly endpoint: string | undefined;
  readonly region: string;
  readonly connections: ConnectionSettings;
}

/** Amazon's global S3 host names, which don't select a particular region. */
const AMAZON_GLOBAL_HOSTS = ["s3.amazonaws.com", "s3.cn-north-1.amazonaws.com.cn"];
/** The timeouts, in milliseconds, for requests to STS and SSO, which exchange an identity for credentials. */
const CREDENTIAL_EXCHANGE_TIMEOUTS = {
  connectionTimeout: 5000,
  requestTimeout: 15_000,
  throwOnRequestTimeout: true,
};

/**
 * Parses an `s3://` address. Settings that the address doesn't give come from the environment variables and
 * config files of the AWS tools.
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
  // The region is resolved here, because the SDK doesn't read AWS_DEFAULT_REGION and has no default region.
  const region = env["AWS_REGION"] || env["AWS_DEFAULT_REGION"] || profile["region"] || "us-east-1";
  const endpointAddress =
    url.searchParams.get("endpoint") ??
    (env["AWS_ENDPOINT_URL_S3"] || env["AWS_ENDPOINT_URL"] || profile["endpoint_url"]);
  const endpoint = parseEndpoint(endpointAddress ?? `https://${AMAZON_GLOBAL_HOSTS[0]}`);
  if (endpoint === undefined) throw new BlobStoreError(displayUrl, INVALID_ENDPOINT_MESSAGE);
  const path = url.pathname.replace(/^\/+|\/+$/g, "");
  const escapedPrefix = path === "" ? "" : `${path}/`;
  const trustContext = await createTrustContext(env["AWS_CA_BUNDLE"] || profile["ca_bundle"], warn);
  const connections = { trust: trustContext, proxies: readProxySettings(env, "S3", warn) };
  const endpointPath = endpointBasePath(endpoint, url.host, warn);
  return {
    bucket: url.host,
    prefix: escapedPrefix.replace(/(?:%[\da-f]{2})+/gi, decodePercentEscapes),
    escapedPrefix,
    endpoint: AMAZON_GLOBAL_HOSTS.includes(endpoint.host) ? undefined : `${endpoint.origin}${endpointPath}`,
    region: url.searchParams.get("region") || region,
    ...(await createKeySource(region, connections)),
    connections,
  };
}

function decodePercentEscapes(escapes: string): string {
  try {
    return decodeURIComponent(escapes);
  } catch {
    return escapes; // the escapes are not valid UTF-8, so the percent sign is literal
  }
}

/**
 * Returns the endpoint's path, which comes before the bucket name in each request. Some providers display an
 * endpoint URL that already includes the bucket. Such a path is ignored with a warning.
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
 * Reads the profile that `AWS_PROFILE` names, or the default profile.
 *
 * @throws {BlobStoreError} The named profile doesn't exist. The SDK would silently fall back to other
 *   credentials, such as the machine's role.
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
 * Creates the source of the S3 access keys. It uses the SDK's credential providers, but in the order of the
 * AWS command line: keys in environment variables come before `AWS_PROFILE`, and a web identity comes before
 * the profile `default`.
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
  // Only the STS and SSO clients get these options. The SDK fetches container and instance credentials
  // without a proxy.
  const clientConfig = {
    region,
    requestHandler: new ProxyChoosingHandler(connections, CREDENTIAL_EXCHANGE_TIMEOUTS),
  };
  const tokenFile = env["AWS_WEB_IDENTITY_TOKEN_FILE"];
  if (!env["AWS_PROFILE"] && tokenFile && env["AWS_ROLE_ARN"]) {
    const newProvider = (): KeyProvider =>
      fromTokenFile({ roleSessionName: env["AWS_ROLE_SESSION_NAME"] || "quorate", clientConfig });
    await refuseLargeFiles([tokenFile]);
    const readCredentialFiles = (): Promise<string> => readSmallFileAsync(tokenFile).then(String, () => "");
    return {
      credentials: newProvider(),
      renewal: { readCredentialFiles, initialFileContent: await readCredentialFiles(), newProvider },
    };
  }
  // Turn off the EC2 instance role by default, so that forgotten credentials don't cause backups to be sent
  // under the machine's role. This environment variable is the SDK's only switch for that.
  if (!env["AWS_EC2_METADATA_SERVICE_ENDPOINT"]) env["AWS_EC2_METADATA_DISABLED"] ||= "true";
  const providerOptions = { ...profileFiles(), ignoreCache: true, clientConfig };
  const readCredentialFiles = async (): Promise<string> =>
    JSON.stringify(await loadSharedConfigFiles(providerOptions));
  return {
    credentials: defaultProvider(providerOptions),
    // The provider for rotated keys reads only the profile files. The SDK's default provider chain is not
    // used here, because it would fall back to the identity of the container or the machine while a file is
    // missing.
    renewal: {
      readCredentialFiles,
      initialFileContent: await readCredentialFiles(),
      newProvider: () => fromIni(providerOptions),
    },
  };
}
