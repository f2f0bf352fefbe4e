/* eslint-disable quorate/no-blocking-calls -- `nats` asks for the secret synchronously, at each login */
import { statSync } from "node:fs";
import { resolve } from "node:path";
import { decodeTextFile, hideCredentials, isServerAddress, messageOf, splitLogin } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import type { Auth } from "nats";
import { BrokerTls, type BrokerTlsSettings } from "./broker-tls";
import { BrokerAccessError } from "./errors";
import type { CredentialsFile, NatsTransportOptions } from "./options";
import { RotatingSecret } from "./rotating-secret";
import { expiryOfJwt, inboxTokenForJwt } from "./user-jwt";
import { UserKey } from "./user-key";

/**
 * The brokers' addresses and the credentials, as given by command line flags. Files are in PEM format, except
 * the credentials.
 */
export interface BrokerSettings extends BrokerTlsSettings {
  /** `nats://host:port`, or `nats://user:password@host:port`. */
  readonly natsUrl: readonly string[];
  /** A file with the seed of an nkey or with `user:password`, or a creds file from `nsc`. */
  readonly brokerCredentials?: string | undefined;
}

/** The options of a transport that depend on {@link BrokerSettings}. */
export interface BrokerAccess extends Pick<
  NatsTransportOptions,
  "servers" | "user" | "pass" | "authenticator" | "credentialsFile" | "tls"
> {
  /**
   * The part of a NATS subject that identifies the user's inboxes (the inbox token), or `undefined` for an
   * anonymous user.
   */
  readonly login: string | undefined;
}

/**
 * How many characters of a user's public key go into the subjects of the user's inboxes. That many are enough
 * to be unique.
 */
const INBOX_TOKEN_LENGTH = 16;
/** The size limit of a credentials file. A broker would not accept a larger JWT anyway. */
const CREDENTIALS_BYTES_MAX = 2 ** 20;
/** Matches the user JWT in a NATS creds file. */
const USER_JWT = /-----BEGIN NATS USER JWT-----\s+(\S+)\s/;
const USER_AND_PASSWORD = /^([^\s:]{1,64}):(.+)$/;

/**
 * Builds the connection options from the broker settings, and reads the files that the settings name. Each
 * result is for one connection, which rereads the files whenever it reconnects.
 *
 * @throws {BrokerAccessError} A file is missing, invalid, or readable by all users, or two settings
 *   contradict each other.
 */
export function brokerAccess(settings: BrokerSettings): BrokerAccess {
  const { natsUrl, brokerCredentials } = settings;
  // The addresses are validated here because the `nats` package's errors would quote the whole address. A
  // malformed address may contain a password that can't be recognized, because its `@` is missing.
  const invalidIndex = natsUrl.findIndex((url) => !isServerAddress(url));
  if (invalidIndex >= 0)
    throw new BrokerAccessError(
      `The broker's address${natsUrl.length > 1 ? ` number ${invalidIndex + 1}` : ""} is not like nats://HOST:PORT or nats://USER:PASSWORD@HOST:PORT. ` +
        "It is not shown, because it may hold a password",
    );
  const urls = natsUrl.map(splitCredentials);
  const servers = urls.map(({ server }) => server);
  const tls = BrokerTls.of(servers, settings);
  const [urlLogin] = urls.flatMap(({ user, pass }) => (user === undefined ? [] : [{ user, pass }]));
  const serverOptions = { servers, ...(tls && { tls }) };
  if (brokerCredentials !== undefined) {
    if (urlLogin !== undefined)
      throw new BrokerAccessError("Give the broker's credentials as a file or in its URL, not both");
    return { ...serverOptions, ...loadCredentials(brokerCredentials) };
  }
  if (urlLogin === undefined) return { ...serverOptions, login: undefined };
  const urlsWithOtherLogin = urls.filter(
    ({ user, pass }) => user !== urlLogin.user || pass !== urlLogin.pass,
  );
  if (urlsWithOtherLogin.length > 0)
    throw new BrokerAccessError("All broker URLs must have the same user and password");
  if (urlLogin.user === "" || urlLogin.user.length > 64)
    throw new BrokerAccessError("The user in a broker's URL must have 1 to 64 characters");
  return { ...serverOptions, ...urlLogin, login: inboxTokenForUser(urlLogin.user) };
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
export function readPublicKey(path: string): string {
  return parseUserKey(readCredentialsFile(path), path).publicKey;
}

/**
 * Returns the inbox token for a public key: the part of a subject that identifies the user's inboxes. See
 * {@link BrokerAccess.login}.
 */
export function inboxTokenForKey(publicKey: string): string {
  return publicKey.slice(0, INBOX_TOKEN_LENGTH);
}

/**
 * Returns the inbox token for a user with a password. Characters that can't be part of a subject token are
 * percent-encoded.
 */
export function inboxTokenForUser(user: string): string {
  return user.replaceAll(/[^A-Za-z0-9_-]/gu, (character) =>
    Buffer.from(character).toString("hex").replaceAll(/../g, "%$&"),
  );
}

/** The data about a user that goes into a broker's configuration: a public key, or a name and password. */
export type BrokerIdentity =
  | {
      readonly publicKey: string;
      /** True if the key comes with a JWT that an `nsc` account has signed. */
      readonly isSigned?: boolean;
      /** The subject token of the user's inboxes. Default: the token that is derived from the key. */
      readonly login?: string;
    }
  | { readonly user: string; readonly password: string };

/**
 * Reads a user's identity from a credentials file.
 *
 * @throws {BrokerAccessError}
 */
export function readBrokerIdentity(path: string): BrokerIdentity {
  const content = readCredentialsFile(path);
  const [, user, password = ""] = USER_AND_PASSWORD.exec(content) ?? [];
  if (user !== undefined) return { user, password };
  const { publicKey } = parseUserKey(content, path);
  const jwt = USER_JWT.exec(content)?.[1];
  return {
    publicKey,
    ...(jwt !== undefined && { isSigned: true, login: inboxTokenForJwt(jwt, inboxTokenForKey(publicKey)) }),
  };
}

/** The content of a file of credentials. */
type BrokerSecret = { readonly login: string } & (
  | { readonly user: string; readonly pass: string }
  | { readonly key: UserKey; readonly jwt: string | undefined }
);

function loadCredentials(
  givenPath: string,
): Pick<BrokerAccess, "authenticator" | "credentialsFile" | "login"> {
  const initialSecret = readSecret(givenPath);
  const path = resolve(givenPath);
  // The credentials may come from a pipe, which can be read only once and so is never reread.
  const isPipe = statSync(path, { throwIfNoEntry: false })?.isFile() === false;
  const secret = new RotatingSecret(initialSecret, () => (isPipe ? initialSecret : readSecret(path)));
  const credentialsFile: CredentialsFile = {
    refresh: () => secret.refresh(),
    accept: () => secret.accept(),
    inboxPrefix: (prefix) =>
      prefix.endsWith(`.inbox.${initialSecret.login}`)
        ? prefix.slice(0, -initialSecret.login.length) + secret.offered.login
        : prefix,
    whyRefused: () => secret.problem ?? guessRefusalReason(secret.newest, path),
  };
  return {
    authenticator: (nonce = "") => toLoginFields(secret.offer(), nonce),
    credentialsFile,
    login: initialSecret.login,
  };
}

function readSecret(path: string): BrokerSecret {
  const content = readCredentialsFile(path);
  const [, user, pass = ""] = USER_AND_PASSWORD.exec(content) ?? [];
  if (user !== undefined) return { user, pass, login: inboxTokenForUser(user) };
  const key = parseUserKey(content, path);
  const jwt = USER_JWT.exec(content)?.[1];
  const keyToken = inboxTokenForKey(key.publicKey);
  return { key, jwt, login: jwt === undefined ? keyToken : inboxTokenForJwt(jwt, keyToken) };
}

function toLoginFields(secret: BrokerSecret, nonce: string): Auth {
  if ("user" in secret) return { user: secret.user, pass: secret.pass };
  const { key, jwt } = secret;
  return { nkey: key.publicKey, sig: key.sign(nonce), ...(jwt !== undefined && { jwt }) };
}

/** Guesses why a login was refused. A broker gives the same error for all causes. */
function guessRefusalReason(secret: BrokerSecret, path: string): string {
  if ("user" in secret || secret.jwt === undefined) return `the broker doesn't know the secret in ${path}`;
  const expiry = expiryOfJwt(secret.jwt) ?? Infinity;
  return expiry <= Date.now()
    ? `the JWT in ${path} expired at ${new Date(expiry).toISOString()}`
    : `the user in ${path} may be revoked, or its account unknown or expired`;
}

function readCredentialsFile(path: string): string {
  try {
    const stats = statSync(path);
    if (stats.isDirectory()) throw new Error("it is a directory: name the file in it");
    if ((stats.mode & 0o007) !== 0)
      throw new BrokerAccessError(
        `All users can read the credentials in ${path}: restrict access with chmod 600, or defaultMode: 0440 for a Kubernetes volume`,
      );
    return decodeTextFile(readSmallFile(path, CREDENTIALS_BYTES_MAX)).trim();
  } catch (cause) {
    if (cause instanceof BrokerAccessError) throw cause;
    throw new BrokerAccessError(`Cannot read the broker's credentials in ${path} (${messageOf(cause)})`, {
      cause,
    });
  }
}

/**
 * Finds the user's nkey in the content of a credentials file. An error never quotes the content, because the
 * content may be some other secret.
 */
function parseUserKey(content: string, path: string): UserKey {
  const lines = content.split("\n").map((line) => line.trim());
  const candidateSeedLines = lines.length === 1 || USER_JWT.test(content) ? lines : [];
  const key = candidateSeedLines
    .map((line) => UserKey.ofSeed(line))
    .find((candidate) => candidate !== undefined);
  if (key === undefined)
    throw new BrokerAccessError(
      `${path} contains no user credentials: it must have the seed of an nkey (SU...) or USER:PASSWORD in one line, or be a creds file from nsc`,
    );
  return key;
}

/**
 * Splits a URL into the server address, user and password. The `nats` package doesn't strip credentials from
 * a URL, and would show the password in errors.
 */
function splitCredentials(url: string): {
  readonly server: string;
  readonly user?: string;
  readonly pass: string;
} {
  const { address: server, login } = splitLogin(url);
  if (login === undefined) return { server, pass: "" };
  const [user = "", ...password] = login.split(":");
  try {
    return { server, user: decodeURIComponent(user), pass: decodeURIComponent(password.join(":")) };
  } catch {
    throw new BrokerAccessError(`The login in ${hideCredentials(url)} has a %: write it as %25`);
  }
}
