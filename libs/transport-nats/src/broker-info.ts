import { splitLogin } from "@quorate/base";
import { BrokerTls, type BrokerTlsSettings } from "./broker-tls";
import { BrokerClosedError, BrokerUnreachableError } from "./errors";
import { parseBrokerError, closeAfterHandshake, readBrokerFirstLine } from "./read-first-line";

/** The INFO that a broker sends before a client logs in. */
export interface BrokerInfo {
  readonly id: string;
  readonly name: string;
  readonly version: string;
  /** The name of the broker's cluster; `undefined` if it has none. */
  readonly cluster: string | undefined;
  /** The addresses of all connected brokers in the broker's cluster, including the broker itself. */
  readonly others: readonly string[];
  /** The maximum message size in bytes. */
  readonly payloadBytesMax: number;
  readonly isLameDuck: boolean;
  /** True if the broker sent the INFO only after a TLS handshake. */
  readonly isHandshakeFirst: boolean;
}

/** The fields of a broker's INFO that show whether it has users. */
export interface BrokerLoginInfo {
  readonly auth_required?: boolean | undefined;
  /**
   * A broker sends a nonce if some of its users have nkeys, even if the broker also accepts clients without
   * an nkey.
   */
  readonly nonce?: string | undefined;
}

export function brokerHasUsers(info: BrokerLoginInfo): boolean {
  return info.auth_required === true || info.nonce !== undefined;
}

/**
 * Reads the INFO of a broker without logging in.
 *
 * @param url `nats://HOST:PORT`, as for services.
 * @param settings The TLS settings, for a broker that sends its INFO only after the TLS handshake.
 * @throws {BrokerUnreachableError} There was no response within `timeoutMs`, or it was no INFO.
 */
export async function fetchBrokerInfo(
  url: string,
  timeoutMs: number,
  settings: BrokerTlsSettings | BrokerTls = {},
): Promise<BrokerInfo> {
  const server = splitLogin(url).address;
  const abortAllReads = new AbortController();
  const abortTlsFirstRead = new AbortController();
  try {
    const tls = settings instanceof BrokerTls ? settings : BrokerTls.of([server], settings);
    const plaintextRead = readBrokerFirstLine(server, {
      timeoutMs,
      signal: abortAllReads.signal,
      beforeClose: async (line, socket) => {
        abortTlsFirstRead.abort();
        if (/"tls_required": ?true/.test(line)) await closeAfterHandshake(socket, tls?.ownContext);
      },
    }).then((line) => ({ line, isHandshakeFirst: false }));
    const tlsFirstRead = tls?.readInfoAfterHandshake(server, timeoutMs, abortTlsFirstRead.signal).then(
      (line) => ({ line, isHandshakeFirst: true }),
      () => plaintextRead,
    );
    const { line, isHandshakeFirst } = await Promise.race([plaintextRead, tlsFirstRead ?? plaintextRead]);
    return { ...parseBrokerInfo(line), isHandshakeFirst };
  } catch (cause) {
    throw new BrokerUnreachableError([server], timeoutMs, { cause });
  } finally {
    abortAllReads.abort();
    abortTlsFirstRead.abort();
  }
}

/**
 * Counts the distinct brokers that respond at these addresses. Several addresses may lead to the same broker.
 * If a broker is part of a NATS cluster, the result is at least 2, because the cluster's other brokers may be
 * down or have other addresses.
 *
 * @returns `undefined` if no broker answers.
 */
export async function countIndependentBrokers(
  urls: readonly string[],
  timeoutMs: number,
  settings?: BrokerTlsSettings,
): Promise<number | undefined> {
  const responses = await Promise.all(
    urls.map((url) => fetchBrokerInfo(url, timeoutMs, settings).catch(() => undefined)),
  );
  const infos = responses.filter((response) => response !== undefined);
  if (infos.length === 0) return undefined;
  if (infos.some(({ cluster }) => cluster !== undefined)) return Math.max(2, infos.length);
  return new Set(infos.map(({ id }) => id)).size;
}

function parseBrokerInfo(line: string): Omit<BrokerInfo, "isHandshakeFirst"> {
  const refusal = parseBrokerError(line);
  if (refusal !== undefined) throw new BrokerClosedError(refusal);
  if (!line.startsWith("INFO ")) throw new Error("it is not a NATS server");
  const info = JSON.parse(line.slice(5)) as Readonly<Record<string, unknown>>;
  const { server_id: id, version, cluster, connect_urls: others, max_payload: payloadBytesMax } = info;
  return {
    id: typeof id === "string" ? id : "",
    name: typeof info.server_name === "string" ? info.server_name : "",
    version: typeof version === "string" ? version : "",
    cluster: typeof cluster === "string" ? cluster : undefined,
    others: Array.isArray(others) ? others.map(String) : [],
    payloadBytesMax: typeof payloadBytesMax === "number" ? payloadBytesMax : 0,
    isLameDuck: info.ldm === true,
  };
}
