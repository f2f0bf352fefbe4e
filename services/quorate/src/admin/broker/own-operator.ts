/**
 * A NATS operator with one account, for new brokers that serve only this cluster. It saves a new user from
 * installing `nsc`.
 *
 * A JWT must stop working when its user is removed or gets other permissions. A list of revocations would
 * have to remember every earlier JWT. Instead, each JWT has a signing key of its own, which is then
 * discarded, and the account trusts only the keys of the current JWTs.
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
  readonly iss: string;
  readonly nats?: { readonly issuer_account?: string };
}

const KEYS_DIRECTORY = "operator-keys";
const JWT_VERSION = 2;
/** The JWT limits that mean "unlimited". A missing limit would mean zero. */
const UNLIMITED = { subs: -1, data: -1, payload: -1 };
const ACCOUNT_LIMITS = { ...UNLIMITED, imports: -1, exports: -1, conn: -1, leaf: -1, wildcards: true };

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
  const earlierAccount = readSeed(keyPathOf("account"));
  const earlierClaims = new Map(
    Object.keys(users).map((name) => [name, readOwnClaims(credsPath(name), earlierAccount)]),
  );
  const operator = keepOrWriteSeed(keyPathOf("operator"), "Operator");
  const account = publicKeyOfSeed(keepOrWriteSeed(keyPathOf("account"), "Account"));
  const system = publicKeyOfSeed(keepOrWriteSeed(keyPathOf("system-account"), "Account"));
  const iat = Math.floor(Date.now() / 1000);

  const signers = Object.entries(users).map(([name, permissions]) => {
    const nats = {
      type: "user",
      version: JWT_VERSION,
      issuer_account: account,
      ...permissions,
      ...UNLIMITED,
    };
    const claims = earlierClaims.get(name);
    if (claims !== undefined && isDeepStrictEqual(claims.nats, nats)) return claims.iss;
    const signer = newNkeySeed("Account");
    const seed = newNkeySeed("User");
    const jwt = signNatsJwt(signer, { name, sub: publicKeyOfSeed(seed), iat, nats });
    replaceFile(credsPath(name), credsBlock("NATS USER JWT", jwt) + credsBlock("USER NKEY SEED", seed));
    if (claims !== undefined)
      warn(`New JWT for ${name}. Copy ${credsPath(name)} to its process before you reload the brokers.`);
    return publicKeyOfSeed(signer);
  });

  const accountLine = (name: string, sub: string, signingKeys: readonly string[]): string => {
    const nats = { type: "account", version: JWT_VERSION, limits: ACCOUNT_LIMITS, signing_keys: signingKeys };
    return `${sub}: "${signNatsJwt(operator, { name, sub, iat, nats })}"`;
  };
  // This JWT has no timestamp, so that it is the same in every run. A broker refuses a reload in which the
  // operator has changed.
  const operatorJwt = signNatsJwt(operator, {
    name: "quorate",
    sub: publicKeyOfSeed(operator),
    nats: { type: "operator", version: JWT_VERSION, system_account: system },
  });
  return {
    name: "operator.conf",
    text: `# The operator and its accounts. Written by \`quorate broker-config\`: to change it, run that again. It has no secrets.
operator: "${operatorJwt}"
system_account: ${system}
resolver: MEMORY
resolver_preload {
  ${accountLine("SYS", system, [])}
  ${accountLine(accountName, account, signers)}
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
 * Reads the claims of an existing `.creds` file. Refuses a file that another account has signed, because
 * replacing it would destroy its secret.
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

function parseClaims(creds: string): UserClaims | undefined {
  const [, payload = ""] = /^[\w-]+\.([\w-]+)\./m.exec(creds) ?? [];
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

function keepOrWriteSeed(path: string, kind: NkeyKind): string {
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
