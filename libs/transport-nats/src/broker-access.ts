/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { X509Certificate } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { isIP } from "node:net";
import { resolve } from "node:path";
import {
  checkServerIdentity,
  type ConnectionOptions,
  type PeerCertificate,
  type SecureContext,
} from "node:tls";
import { messageOf } from "@quorate/base";
import type { TlsOptions } from "nats";
import { BrokerAccessError } from "./errors";
import type { NatsTransportOptions } from "./options";
import {
  readCertificates,
  TlsFilesError,
  type CertificateFiles,
  isForServer,
  secureContextOf,
} from "@quorate/tls";
import { loginOfJwt } from "./user-jwt";
import { UserKey } from "./user-key";

/**
 * The brokers' addresses and the credentials, as given by command line flags. Files are in PEM format, except the
 * credentials.
 */
export interface BrokerSettings {
  /** `nats://host:port`, or `nats://user:password@host:port`. */
  readonly natsUrl: readonly string[];
  /** A file with the seed of an nkey or with `user:password`, or a creds file from `nsc`. */
  readonly brokerCredentials?: string | undefined;
  /** The CA that signed the brokers' certificates. */
  readonly brokerTrustedCaFile?: string | undefined;
  /** This client's certificate, for brokers that require one. */
  readonly brokerCertFile?: string | undefined;
  readonly brokerKeyFile?: string | undefined;
}

/** The options of a transport that depend on {@link BrokerSettings}. */
export interface BrokerAccess extends Pick<
  NatsTransportOptions,
  "servers" | "user" | "pass" | "authenticator" | "tls"
> {
  /** A token that identifies the user in inbox subjects; `undefined` for anonymous. */
  readonly login: string | undefined;
}

/** The number of characters of the public key that identify a user. Enough to be unique. */
const LOGIN_CHARACTERS = 16;
/** The token in a creds file. */
const USER_JWT = /-----BEGIN NATS USER JWT-----\s+(\S+)\s/;
const TLS_FLAGS = {
  cert: "--broker-cert-file",
  key: "--broker-key-file",
  trustedCa: "--broker-trusted-ca-file",
};
const USER_AND_PASSWORD = /^([^\s:]{1,64}):(.+)$/;

/**
 * Reads the files that the settings name.
 *
 * @throws {BrokerAccessError} A file is missing, invalid, or readable by all users, or two settings contradict each
 *   other.
 */
export function brokerAccess(settings: BrokerSettings): BrokerAccess {
  const { natsUrl, brokerCredentials } = settings;
  const tls = tlsOf(settings);
  const urls = natsUrl.map(splitCredentials);
  const [inUrl] = urls.flatMap(({ user, pass }) => (user === undefined ? [] : [{ user, pass }]));
  const access = { servers: urls.map(({ server }) => server), ...(tls && { tls }) };
  if (brokerCredentials !== undefined) {
    if (inUrl !== undefined)
      throw new BrokerAccessError("Give the broker's credentials as a file or in its URL, not both");
    return { ...access, ...credentialsIn(brokerCredentials) };
  }
  if (inUrl === undefined) return { ...access, login: undefined };
  const others = urls.filter(({ user, pass }) => user !== inUrl.user || pass !== inUrl.pass);
  if (others.length > 0) throw new BrokerAccessError("All broker URLs must have the same user and password");
  if (inUrl.user === "" || inUrl.user.length > 64)
    throw new BrokerAccessError("The user in a broker's URL must have 1 to 64 characters");
  return { ...access, ...inUrl, login: loginOfUser(inUrl.user) };
}

/** Creates credentials for a new user: the seed for its file, and the public key for the broker. */
export function newBrokerCredentials(): { readonly seed: string; readonly publicKey: string } {
  const seed = UserKey.newSeed();
  return { seed, publicKey: UserKey.ofSeed(seed)!.publicKey };
}

/**
 * Returns the public key of the credentials in this file.
 *
 * @throws {BrokerAccessError}
 */
export function publicKeyIn(path: string): string {
  return keyIn(contentOf(path), path).publicKey;
}

/** Returns the login token for a public key, see {@link BrokerAccess}. */
export function loginOf(publicKey: string): string {
  return publicKey.slice(0, LOGIN_CHARACTERS);
}

/** Returns the login token for a user with a password. Characters that can't be part of a token become `%` and their bytes. */
export function loginOfUser(user: string): string {
  return user.replaceAll(/[^A-Za-z0-9_-]/gu, (one) =>
    Buffer.from(one).toString("hex").replaceAll(/../g, "%$&"),
  );
}

/** What a broker's configuration must know of a user. */
export type BrokerIdentity =
  | {
      readonly publicKey: string;
      /** An account of `nsc` has signed it. */
      readonly isSigned?: boolean;
      /** The token of its inboxes. Default: that of its key. */
      readonly login?: string;
    }
  | { readonly user: string; readonly password: string };

/** @throws {BrokerAccessError} */
export function identityIn(path: string): BrokerIdentity {
  const content = contentOf(path);
  const [, user, password = ""] = USER_AND_PASSWORD.exec(content) ?? [];
  if (user !== undefined) return { user, password };
  const { publicKey } = keyIn(content, path);
  const jwt = USER_JWT.exec(content)?.[1];
  return {
    publicKey,
    ...(jwt !== undefined && { isSigned: true, login: loginOfJwt(jwt, loginOf(publicKey)) }),
  };
}

function credentialsIn(path: string): Pick<BrokerAccess, "authenticator" | "user" | "pass" | "login"> {
  const content = contentOf(path);
  const [, user, pass = ""] = USER_AND_PASSWORD.exec(content) ?? [];
  if (user !== undefined) return { user, pass, login: loginOfUser(user) };
  const key = keyIn(content, path);
  const jwt = USER_JWT.exec(content)?.[1];
  return {
    authenticator: (nonce = "") => ({
      nkey: key.publicKey,
      sig: key.sign(nonce),
      ...(jwt !== undefined && { jwt }),
    }),
    login: loginOfJwt(jwt ?? "", loginOf(key.publicKey)),
  };
}

function contentOf(path: string): string {
  try {
    const stats = statSync(path);
    if (stats.isDirectory()) throw new Error("it is a directory: name the file in it");
    if ((stats.mode & 0o007) !== 0)
      throw new BrokerAccessError(
        `All users can read the credentials in ${path}: restrict access with chmod 600, or defaultMode: 0440 for a Kubernetes volume`,
      );
    return readFileSync(path, "utf8").trim();
  } catch (cause) {
    if (cause instanceof BrokerAccessError) throw cause;
    throw new BrokerAccessError(`Cannot read the broker's credentials in ${path} (${messageOf(cause)})`, {
      cause,
    });
  }
}

/** Never quotes the file's content, because it may be another secret. */
function keyIn(content: string, path: string): UserKey {
  const lines = content.split("\n").map((line) => line.trim());
  const candidates = lines.length === 1 || USER_JWT.test(content) ? lines : [];
  const key = candidates.map((line) => UserKey.ofSeed(line)).find((found) => found !== undefined);
  if (key === undefined)
    throw new BrokerAccessError(
      `${path} contains no user credentials: it must have the seed of an nkey (SU...) or USER:PASSWORD in one line, or be a creds file from nsc`,
    );
  return key;
}

/** The files are read again for each connection, so replaced ones count from the next one on. */
function tlsOf(settings: BrokerSettings): TlsOptions | undefined {
  const { natsUrl, brokerTrustedCaFile: ca, brokerCertFile: certFile, brokerKeyFile: keyFile } = settings;
  if ((certFile === undefined) !== (keyFile === undefined))
    throw new BrokerAccessError("Give both --broker-cert-file and --broker-key-file, or neither");
  // The library ignores the scheme, and would send the password to a broker without TLS.
  if (ca === undefined && certFile === undefined && !natsUrl.some((url) => url.startsWith("tls://")))
    return undefined;
  const [trustedCa, cert, key] = [ca, certFile, keyFile].map((path) => path && resolve(path));
  const files = { trustedCa, cert, key, flags: TLS_FLAGS };
  let context = contextOf(files);
  const options: TlsOptions & Pick<ConnectionOptions, "checkServerIdentity" | "secureContext"> = {
    // The library copies these options for each connection.
    get secureContext() {
      context = contextOf(files, context);
      return context;
    },
    checkServerIdentity: identityCheck(natsUrl),
  };
  return options;
}

/** @param last Stays in use while the files are being replaced. */
function contextOf(files: CertificateFiles, last?: SecureContext): SecureContext {
  try {
    return secureContextOf(readCertificates(files));
  } catch (cause) {
    if (!(cause instanceof TlsFilesError)) throw cause;
    if (last === undefined) throw new BrokerAccessError(cause.message, { cause });
    return last;
  }
}

/** The library doesn't tell Node the IP address of a broker, so Node would look for `localhost` in its certificate. */
function identityCheck(urls: readonly string[]): typeof checkServerIdentity {
  const addresses = urls.map(hostOf).filter((host) => isIP(host) > 0);
  return (host: string, shown: PeerCertificate) => {
    const certificate = new X509Certificate(shown.raw);
    const hosts = host === "localhost" ? [host, ...addresses] : [host];
    return hosts.some((each) => isForServer(certificate, each))
      ? undefined
      : checkServerIdentity(host, shown);
  };
}

function hostOf(url: string): string {
  return splitCredentials(url)
    .server.replace(/^[a-z]+:\/\//, "")
    .replace(/:\d+$/, "")
    .replace(/^\[|\]$/g, "");
}

/** Removes the user from a URL. The `nats` package doesn't do it, and would show the password in errors. */
function splitCredentials(url: string): {
  readonly server: string;
  readonly user?: string;
  readonly pass: string;
} {
  const match = /^([a-z]+:\/\/)?([^@/:]*)(?::([^@/]*))?@(.+)$/.exec(url);
  if (match === null) return { server: url, pass: "" };
  const [, scheme = "", user = "", pass = "", host = ""] = match;
  return { server: `${scheme}${host}`, user: decodeURIComponent(user), pass: decodeURIComponent(pass) };
}
