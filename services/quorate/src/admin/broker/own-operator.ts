/**
 * Creates a NATS operator with one account, for new brokers that serve only this cluster. The administrator
 * then doesn't need to install `nsc`.
 *
 * A JWT must stop working when its user is removed or gets other permissions. A revocation list would have to
 * remember every earlier JWT. Instead, each JWT is signed with its own signing key, which is then discarded.
 * The account trusts only the signing keys of the current JWTs.
 */
import { existsSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { replaceFile, readSmallFile } from "@quorate/files";
import { newNkeySeed, publicKeyOfSeed, signNatsJwt, type NkeyKind } from "@quorate/transport-nats";
import { CommandError, usageError } from "../../terminal/command-error";
import type { WrittenFile } from "./account-files";
import { controlLineBytes, type JwtUsers } from "./operator-files";

interface UserClaims {
  /** The JWT's issuer: the public key that has signed it. */
  readonly iss: string;
  readonly nats?: { readonly issuer_account?: string };
}

const KEYS_DIRECTORY = "operator-keys";
const JWT_VERSION = 2;
/** The JWT limits that mean "unlimited". A missing limit would mean zero. */
const UNLIMITED_JWT_LIMITS = { subs: -1, data: -1, payload: -1 };
const ACCOUNT_LIMITS = {
  ...UNLIMITED_JWT_LIMITS,
  imports: -1,
  exports: -1,
  conn: -1,
  leaf: -1,
  wildcards: true,
};

export function hasOwnOperator(outDir: string): boolean {
  return existsSync(join(outDir, KEYS_DIRECTORY));
}

/**
 * Writes the keys and the `.creds` files that are missing or outdated.
 *
 * @returns The brokers' configuration.
 * @throws {CommandError} A key is invalid, or another account has signed a `.creds` file.
 */
export function signUsers(
  outDir: string,
  accountName: string,
  users: JwtUsers,
  warn: (line: string) => void,
): WrittenFile {
  const credsPath = (name: string): string => join(outDir, "credentials", `${name}.creds`);
  const keyPathOf = (name: string): string => join(outDir, KEYS_DIRECTORY, `${name}.nkey`);
  const existingAccountSeed = readSeed(keyPathOf("account"));
  const existingClaimsByUser = new Map(
    Object.keys(users).map((name) => [name, readOwnClaims(credsPath(name), existingAccountSeed)]),
  );
  const operatorSeed = readOrCreateSeed(keyPathOf("operator"), "Operator");
  const accountPublicKey = publicKeyOfSeed(readOrCreateSeed(keyPathOf("account"), "Account"));
  const systemAccountPublicKey = publicKeyOfSeed(readOrCreateSeed(keyPathOf("system-account"), "Account"));
  const issuedAt = Math.floor(Date.now() / 1000);

  const signingPublicKeys = Object.entries(users).map(([name, permissions]) => {
    const natsClaims = {
      type: "user",
      version: JWT_VERSION,
      issuer_account: accountPublicKey,
      ...permissions,
      ...UNLIMITED_JWT_LIMITS,
    };
    const existingClaims = existingClaimsByUser.get(name);
    if (existingClaims !== undefined && isDeepStrictEqual(existingClaims.nats, natsClaims))
      return existingClaims.iss;
    const signingSeed = newNkeySeed("Account");
    const userSeed = newNkeySeed("User");
    const jwt = signNatsJwt(signingSeed, {
      name,
      sub: publicKeyOfSeed(userSeed),
      iat: issuedAt,
      nats: natsClaims,
    });
    replaceFile(credsPath(name), credsBlock("NATS USER JWT", jwt) + credsBlock("USER NKEY SEED", userSeed));
    if (existingClaims !== undefined)
      warn(`New JWT for ${name}. Copy ${credsPath(name)} to its process before you reload the brokers.`);
    return publicKeyOfSeed(signingSeed);
  });

  const accountLine = (name: string, publicKey: string, signingKeys: readonly string[]): string => {
    const natsClaims = {
      type: "account",
      version: JWT_VERSION,
      limits: ACCOUNT_LIMITS,
      signing_keys: signingKeys,
    };
    return `${publicKey}: "${signNatsJwt(operatorSeed, { name, sub: publicKey, iat: issuedAt, nats: natsClaims })}"`;
  };
  // This JWT has no timestamp, so that it is the same in every run. A broker refuses a reload in which the
  // operator has changed.
  const operatorJwt = signNatsJwt(operatorSeed, {
    name: "quorate",
    sub: publicKeyOfSeed(operatorSeed),
    nats: { type: "operator", version: JWT_VERSION, system_account: systemAccountPublicKey },
  });
  return {
    name: "operator.conf",
    text: `# The operator and its accounts. Written by \`quorate broker-config\`: to change it, run that again. It has no secrets.
operator: "${operatorJwt}"
system_account: ${systemAccountPublicKey}
resolver: MEMORY
resolver_preload {
  ${accountLine("SYS", systemAccountPublicKey, [])}
  ${accountLine(accountName, accountPublicKey, signingPublicKeys)}
}
# A client sends its JWT, with all its permissions, in one line.
max_control_line: ${controlLineBytes(users)}
# The default of 2 s is too short when all processes of a machine start at once.
authorization { timeout: 10 }
`,
    instruction: `include it in the configuration of every broker, and reload them after a change. Keep ${join(outDir, KEYS_DIRECTORY)} secret`,
  };
}

/**
 * Reads the JWT claims of an existing `.creds` file. Throws if another account has signed the JWT, because
 * overwriting the file would destroy a secret that this command can't recreate.
 */
function readOwnClaims(path: string, accountSeed: string | undefined): UserClaims | undefined {
  if (!existsSync(path)) return undefined;
  const claims = parseClaims(readSmallFile(path).toString());
  if (accountSeed !== undefined && claims?.nats?.issuer_account === publicKeyOfSeed(accountSeed))
    return claims;
  throw usageError(
    `${path} was not signed with the keys in ${KEYS_DIRECTORY}/. Move it away, or use --operator-mode for an operator of nsc.`,
  );
}

function parseClaims(credsFileText: string): UserClaims | undefined {
  const [, payload = ""] = /^[\w-]+\.([\w-]+)\./m.exec(credsFileText) ?? [];
  try {
    return JSON.parse(Buffer.from(payload, "base64url").toString()) as UserClaims;
  } catch {
    return undefined;
  }
}

function readSeed(path: string): string | undefined {
  if (!existsSync(path)) return undefined;
  const seed = readSmallFile(path).toString().trim();
  try {
    publicKeyOfSeed(seed);
  } catch (cause) {
    throw new CommandError(`${path} does not contain the seed of an nkey.`, 1, { cause });
  }
  return seed;
}

function readOrCreateSeed(path: string, kind: NkeyKind): string {
  const existing = readSeed(path);
  if (existing !== undefined) return existing;
  const seed = newNkeySeed(kind);
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  replaceFile(path, `${seed}\n`);
  return seed;
}

function credsBlock(title: string, text: string): string {
  return `-----BEGIN ${title}-----\n${text}\n------END ${title}------\n\n`;
}
