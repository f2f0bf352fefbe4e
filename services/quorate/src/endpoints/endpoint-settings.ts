import { hideCredentials } from "@quorate/base";
import { TlsDialer, TlsFilesError, type TlsDialerOptions } from "@quorate/tls";
import { goBoolean, goDurationMs } from "@quorate/member";
import type { GrpcAddress, MessageLimits } from "@quorate/grpc";
import { ToolExit, usageError } from "../terminal/command-error";
import { parseWholeNumber } from "../terminal/whole-number";
import type { EndpointFlags } from "./endpoint-flags";

export interface EndpointSettings {
  readonly addresses: readonly GrpcAddress[];
  readonly dialTimeoutMs: number;
  /** The size limits for one gRPC request and one gRPC response. */
  readonly bytesMax: MessageLimits;
  /** Opens TLS connections. `undefined` if no address uses TLS. */
  readonly tls: TlsDialer | undefined;
}

const DEFAULT_DIAL_TIMEOUT = "2s";
/** The names of the flags that give the TLS files, for error messages. */
const TLS_FLAGS = { cert: "--cert", key: "--key", trustedCa: "--cacert" };

/** etcdctl's environment variables. A flag takes precedence over its variable. */
const ETCDCTL_VARIABLES = {
  endpoints: "ETCDCTL_ENDPOINTS",
  cacert: "ETCDCTL_CACERT",
  cert: "ETCDCTL_CERT",
  key: "ETCDCTL_KEY",
  insecureSkipTlsVerify: "ETCDCTL_INSECURE_SKIP_TLS_VERIFY",
  insecureTransport: "ETCDCTL_INSECURE_TRANSPORT",
  dialTimeout: "ETCDCTL_DIAL_TIMEOUT",
  commandTimeout: "ETCDCTL_COMMAND_TIMEOUT",
} as const satisfies Partial<Record<keyof EndpointFlags, string>>;

/**
 * Fills in missing flags from etcdctl's environment variables.
 *
 * @throws {CommandError} A boolean variable is neither true nor false.
 */
export function withEtcdctlVariables(flags: EndpointFlags, env: NodeJS.ProcessEnv): EndpointFlags {
  const flagEntriesFromEnv = Object.entries(ETCDCTL_VARIABLES).flatMap(([flag, variable]) =>
    env[variable] ? [[flag, env[variable]] as const] : [],
  );
  const { insecureSkipTlsVerify, ...stringFlags } = Object.fromEntries(flagEntriesFromEnv);
  const skipsVerification = parseBooleanFlag(
    ETCDCTL_VARIABLES.insecureSkipTlsVerify,
    insecureSkipTlsVerify ?? "false",
  );
  return { ...stringFlags, insecureSkipTlsVerify: skipsVerification, ...flags };
}

/**
 * Builds the connection settings for `--endpoints`.
 *
 * @throws {CommandError} A flag has an invalid value, or a file can't be read.
 */
export function endpointSettings(flags: EndpointFlags & { readonly endpoints: string }): EndpointSettings {
  const { endpoints, cacert, cert, key, insecureSkipTlsVerify = false, insecureTransport = "true" } = flags;
  if ((cert === undefined) !== (key === undefined)) throw usageError("--cert and --key need each other.");
  const hasTlsFiles = cacert !== undefined || cert !== undefined;
  const usesTls = hasTlsFiles || !parseBooleanFlag("--insecure-transport", insecureTransport);
  const addresses = parseEndpoints(endpoints, usesTls);
  const tlsFiles = { cert, key, trustedCa: cacert, flags: TLS_FLAGS };
  const expectedPeer = insecureSkipTlsVerify ? "anybody" : "server";
  return {
    addresses,
    dialTimeoutMs: parseDurationFlag("--dial-timeout", flags.dialTimeout ?? DEFAULT_DIAL_TIMEOUT),
    bytesMax: {
      request: parseWholeNumber("--max-request-bytes", flags.maxRequestBytes || "0") || Infinity,
      response: parseWholeNumber("--max-recv-bytes", flags.maxRecvBytes || "0") || Infinity,
    },
    tls:
      hasTlsFiles || addresses.some(({ isTls }) => isTls)
        ? createDialer({ files: tlsFiles, expects: expectedPeer })
        : undefined,
  };
}

/**
 * Parses a Go duration, and returns milliseconds.
 *
 * @throws {CommandError} The text is not a positive time such as 5s.
 */
export function parseDurationFlag(flag: string, text: string): number {
  const milliseconds = goDurationMs(text);
  if (milliseconds !== undefined && milliseconds > 0) return milliseconds;
  throw usageError(`${flag} "${text}" is not a time such as 5s or 1m30s.`, ToolExit.FAILED);
}

/**
 * Parses a Go boolean.
 *
 * @throws {CommandError} The text is neither true nor false.
 */
export function parseBooleanFlag(name: string, text: string | boolean): boolean {
  const value = typeof text === "boolean" ? text : goBoolean(text);
  if (value === undefined) throw usageError(`${name} "${text}" is neither true nor false.`, ToolExit.FAILED);
  return value;
}

function createDialer(options: TlsDialerOptions): TlsDialer {
  try {
    return new TlsDialer(options, {});
  } catch (error) {
    throw error instanceof TlsFilesError ? usageError(`${error.message}.`) : error;
  }
}

const HOST_AND_PORT_PATTERN = /^(?:(https?):\/\/)?(\[[\da-fA-F:.%\w]+\]|[^\s:/@[\]]*):(\d{1,5})\/?$/;
const UNIX_SOCKET_PATTERN = /^unix(s?):(?:\/\/)?(.+)$/;

/**
 * Parses `--endpoints`: HOST:PORT, or a URL with http, https, unix or unixs.
 *
 * @param usesTls Whether addresses without a scheme use TLS.
 * @throws {CommandError} An address is invalid.
 */
export function parseEndpoints(endpointList: string, usesTls: boolean): GrpcAddress[] {
  // Skip empty entries, because a script that builds the list in a loop leaves a comma at one end.
  const parts = endpointList.split(",").flatMap((part) => part.trim() || []);
  return (parts.length === 0 ? [endpointList] : parts).map((part) =>
    parseEndpoint(part, usesTls, endpointList),
  );
}

function parseEndpoint(text: string, usesTls: boolean, wholeEndpointList: string): GrpcAddress {
  const [, tlsSuffix, path] = UNIX_SOCKET_PATTERN.exec(text) ?? [];
  if (path !== undefined) return { text, isTls: tlsSuffix === "s" || usesTls, target: { path } };
  const [, scheme, host, port] = HOST_AND_PORT_PATTERN.exec(text) ?? [];
  if (host === undefined || !(Number(port) > 0 && Number(port) < 65_536)) {
    // The list is split at commas, and a password may contain a comma. `text` may then hold a fragment of the
    // password, which `hideCredentials` can't recognize. So if the list contains credentials, show the whole
    // list with the password hidden.
    const redactedAddress = hideCredentials(wholeEndpointList.includes("@") ? wholeEndpointList : text);
    throw usageError(
      `--endpoints "${redactedAddress}" is not an address such as 127.0.0.1:2379 or https://HOST:2379.`,
    );
  }
  const isTls = scheme === undefined ? usesTls : scheme === "https";
  // An empty host means 127.0.0.1, because etcd's manual uses `--endpoints=:2379`.
  return { text, isTls, target: { host: host.replace(/^\[|\]$/g, "") || "127.0.0.1", port: Number(port) } };
}
