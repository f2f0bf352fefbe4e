import { stat } from "node:fs/promises";
import { backgroundClock, setAlignedInterval, type Clock } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import { CERTIFICATE_DAYS_MIN, type CredentialFacts } from "@quorate/inspection";
import { parseCertificates } from "@quorate/tls";

export interface CredentialOptions {
  /** The path of the file with which this process logs in to the broker. */
  readonly brokerCredentials?: string | undefined;
  /** The path of the TLS client certificate for the broker. */
  readonly brokerCertFile?: string | undefined;
  /**
   * True if the member runs its own NATS broker. The secret for that broker never expires, so it is not
   * checked.
   */
  readonly hasOwnBroker?: boolean;
}

/** The period in which a credential is valid, in Unix milliseconds. */
interface ValidityPeriod {
  readonly from: number;
  readonly to: number;
}

const FILE_REREAD_INTERVAL_MS = 2000;
const DAY_MS = 86_400_000;
/**
 * A credential with less than this fraction of its lifetime left is overdue for renewal. Renewal tools
 * usually act earlier, when a third or a fifth of the lifetime is left.
 */
const REMAINING_LIFETIME_FRACTION_MIN = 1 / 6;
const USER_JWT_PATTERN = /-BEGIN NATS USER JWT-+\s+[\w-]+\.([\w-]+)\.[\w-]+\s/;
const NKEY_SEED_OR_PASSWORD_PATTERN = /^(?:SU[A-Z2-7]{56}|[^\s:]+:.+)$/;

/** Lists the expiries of this process's credentials. Set while `watchCredentials` is running. */
let activeExpiryLister: (() => readonly CredentialFacts[]) | undefined;

/**
 * Returns the expiry of each credential with which this process logs in to other servers. Credentials that
 * never expire are left out.
 */
export function credentialExpiries(): readonly CredentialFacts[] {
  return activeExpiryLister?.() ?? [];
}

/**
 * Re-reads the credential files regularly, so that {@link credentialExpiries} reflects renewals. In a member
 * process, the raft-node calls this function on behalf of all services.
 *
 * @param otherCredentials Returns the expiries of credentials other than the broker credentials. The function
 *   is called regularly, and must not block.
 */
export async function watchCredentials(
  { brokerCredentials, brokerCertFile, hasOwnBroker }: CredentialOptions,
  otherCredentials: () => readonly CredentialFacts[] = () => [],
  clock: Clock = backgroundClock,
): Promise<Disposable> {
  const files = [
    new CredentialFile(
      "--broker-credentials",
      hasOwnBroker ? undefined : brokerCredentials,
      parseJwtValidity,
    ),
    new CredentialFile("--broker-cert-file", brokerCertFile, parseCertificateChainValidity),
  ];
  await Promise.all(files.map((file) => file.read()));
  const timer = setAlignedInterval(clock, FILE_REREAD_INTERVAL_MS, () => {
    for (const file of files) void file.read();
    otherCredentials();
  });
  const listExpiries = (): CredentialFacts[] => [
    ...files.flatMap(({ expiry }) => expiry ?? []),
    ...otherCredentials(),
  ];
  activeExpiryLister = listExpiries;
  return {
    [Symbol.dispose]: () => {
      timer.cancel();
      if (activeExpiryLister === listExpiries) activeExpiryLister = undefined;
    },
  };
}

/** A credential file, and the expiry of the last valid credential that was read from it. */
class CredentialFile {
  expiry: CredentialFacts | undefined;
  #content: Buffer | undefined;
  #isReading = false;

  /**
   * @param parseValidity Extracts the validity period from the file's content. Returns `undefined` if the
   *   credential never expires, and throws if the file is incomplete.
   */
  constructor(
    /** The command-line flag that names the file, such as "--broker-cert-file". */
    private readonly source: string,
    private readonly path: string | undefined,
    private readonly parseValidity: (content: Buffer) => ValidityPeriod | undefined,
  ) {}

  async read(): Promise<void> {
    const { source, path } = this;
    if (path === undefined || this.#isReading) return;
    this.#isReading = true; // prevents concurrent reads from piling up while the disk hangs
    try {
      // Skips pipes. A pipe can be read only once, and the code that logs in needs that read.
      if (!(await stat(path)).isFile()) return;
      const content = await readSmallFileAsync(path);
      if (this.#content?.equals(content)) return;
      this.#content = content;
      const validity = this.parseValidity(content);
      this.expiry = validity && { source, path, expiresAt: validity.to, renewBy: renewalTime(validity) };
    } catch {
      // The file may be in the middle of being replaced. The expiry of the last valid credential stays in
      // effect.
    } finally {
      this.#isReading = false;
    }
  }
}

function renewalTime({ from, to }: ValidityPeriod): number {
  return (
    to -
    Math.round(
      Math.min(CERTIFICATE_DAYS_MIN * DAY_MS, REMAINING_LIFETIME_FRACTION_MIN * Math.max(0, to - from)),
    )
  );
}

function parseJwtValidity(content: Buffer): ValidityPeriod | undefined {
  const text = content.toString();
  if (NKEY_SEED_OR_PASSWORD_PATTERN.test(text.trim())) return undefined;
  const claimsJson = Buffer.from(USER_JWT_PATTERN.exec(text)?.[1] ?? "", "base64url").toString();
  const { iat = 0, exp = 0 } = JSON.parse(claimsJson) as { readonly iat?: number; readonly exp?: number };
  // An expiry beyond the range of `Date` means that the JWT never expires.
  return new Date(1000 * exp).getTime() > 0 ? { from: 1000 * iat, to: 1000 * exp } : undefined;
}

/** Returns the validity of the certificate that expires first, because a chain needs all its certificates. */
function parseCertificateChainValidity(content: Buffer): ValidityPeriod | undefined {
  return parseCertificates(content)
    .map(({ validFromDate, validToDate }) => ({ from: validFromDate.getTime(), to: validToDate.getTime() }))
    .sort((a, b) => a.to - b.to)[0];
}
