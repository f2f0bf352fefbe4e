import { stat } from "node:fs/promises";
import { backgroundClock, setAlignedInterval, type Clock } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import { CERTIFICATE_DAYS_MIN, type CredentialFacts } from "@quorate/inspection";
import { parseCertificates } from "@quorate/tls";

export interface CredentialOptions {
  readonly brokerCredentials?: string | undefined;
  readonly brokerCertFile?: string | undefined;
  /** The secret for a member's own broker never expires. */
  readonly hasOwnBroker?: boolean;
}

/** The period in which a credential is valid, in Unix milliseconds. */
interface Validity {
  readonly from: number;
  readonly to: number;
}

const READ_INTERVAL_MS = 2000;
const DAY_MS = 86_400_000;
/**
 * A credential with less than this fraction of its lifetime left is overdue for renewal. Tools renew with a
 * third or a fifth left.
 */
const REMAINING_LIFETIME_FRACTION_MIN = 1 / 6;
const USER_JWT = /-BEGIN NATS USER JWT-+\s+[\w-]+\.([\w-]+)\.[\w-]+\s/;
const SEED_OR_PASSWORD = /^(?:SU[A-Z2-7]{56}|[^\s:]+:.+)$/;

let activeSource: (() => readonly CredentialFacts[]) | undefined;

/**
 * Returns the expiry of each credential with which this process logs in to other servers. Credentials that
 * never expire are left out.
 */
export function credentialExpiries(): readonly CredentialFacts[] {
  return activeSource?.() ?? [];
}

/**
 * Keeps {@link credentialExpiries} current while the files are renewed. In a member, the raft-node does this
 * for all services.
 *
 * @param otherCredentials Returns credentials that are not for the brokers. It is called regularly, and must
 *   not block.
 */
export async function watchCredentials(
  { brokerCredentials, brokerCertFile, hasOwnBroker }: CredentialOptions,
  otherCredentials: () => readonly CredentialFacts[] = () => [],
  clock: Clock = backgroundClock,
): Promise<Disposable> {
  const files = [
    new ExpiringFile("--broker-credentials", hasOwnBroker ? undefined : brokerCredentials, jwtValidity),
    new ExpiringFile("--broker-cert-file", brokerCertFile, chainValidity),
  ];
  await Promise.all(files.map((file) => file.read()));
  const timer = setAlignedInterval(clock, READ_INTERVAL_MS, () => {
    for (const file of files) void file.read();
    otherCredentials();
  });
  const listExpiries = (): CredentialFacts[] => [
    ...files.flatMap(({ expiry: facts }) => facts ?? []),
    ...otherCredentials(),
  ];
  activeSource = listExpiries;
  return {
    [Symbol.dispose]: () => {
      timer.cancel();
      if (activeSource === listExpiries) activeSource = undefined;
    },
  };
}

/** A credential file, and the expiry of the last valid credential that was read from it. */
class ExpiringFile {
  expiry: CredentialFacts | undefined;
  #content: Buffer | undefined;
  #isReading = false;

  /**
   * @param parseValidity Returns `undefined` for a credential without an expiry, and throws if the file is
   *   incomplete.
   */
  constructor(
    private readonly source: string,
    private readonly path: string | undefined,
    private readonly parseValidity: (content: Buffer) => Validity | undefined,
  ) {}

  async read(): Promise<void> {
    const { source, path } = this;
    if (path === undefined || this.#isReading) return;
    this.#isReading = true; // no second read while the disk hangs
    try {
      // A pipe can be read only once, and that read belongs to the login.
      if (!(await stat(path)).isFile()) return;
      const content = await readSmallFileAsync(path);
      if (this.#content?.equals(content)) return;
      this.#content = content;
      const validity = this.parseValidity(content);
      this.expiry = validity && { source, path, expiresAt: validity.to, renewBy: renewalTime(validity) };
    } catch {
      // The process goes on with the last good credential while its file is being replaced.
    } finally {
      this.#isReading = false;
    }
  }
}

function renewalTime({ from, to }: Validity): number {
  return (
    to -
    Math.round(
      Math.min(CERTIFICATE_DAYS_MIN * DAY_MS, REMAINING_LIFETIME_FRACTION_MIN * Math.max(0, to - from)),
    )
  );
}

function jwtValidity(content: Buffer): Validity | undefined {
  const text = content.toString();
  if (SEED_OR_PASSWORD.test(text.trim())) return undefined;
  const claims = Buffer.from(USER_JWT.exec(text)?.[1] ?? "", "base64url").toString();
  const { iat = 0, exp = 0 } = JSON.parse(claims) as { readonly iat?: number; readonly exp?: number };
  // An expiry beyond the range of `Date` means that the JWT never expires.
  return new Date(1000 * exp).getTime() > 0 ? { from: 1000 * iat, to: 1000 * exp } : undefined;
}

/** Returns the validity of the certificate that expires first, because a chain needs all its certificates. */
function chainValidity(content: Buffer): Validity | undefined {
  return parseCertificates(content)
    .map(({ validFromDate, validToDate }) => ({ from: validFromDate.getTime(), to: validToDate.getTime() }))
    .sort((a, b) => a.to - b.to)[0];
}
