import { EMPTY_BYTES, messageOf, pause } from "@quorate/base";
import {
  operation,
  prefix,
  QuorateError,
  type KeyRange,
  type Operation,
  type QuorateClient,
} from "@quorate/client";
import { toWatchEvent } from "@quorate/client/internal";
import { Command, Option } from "commander";
import { keyPages } from "../admin/export/key-pages";
import { withClient, withEndpoints } from "../connection/connection";
import { forEachConcurrently } from "../connection/retries";
import type { EndpointTransport } from "../endpoints/endpoint-transport";
import type { WatchResponse } from "../endpoints/endpoint-watch";
import { printWarning } from "../output/print-warning";
import { CommandError, usageError } from "../terminal/command-error";
import { withTerminal } from "../terminal/prompt";
import { parseWholeNumber } from "../terminal/whole-number";
import { argToBytes } from "../terminal/arg-bytes";
import type { EtcdctlFlags } from "./etcdctl-flags";
import { WatchResponses } from "./watch-responses";

interface MirrorFlags extends EtcdctlFlags {
  readonly prefix?: Uint8Array;
  readonly destPrefix?: Uint8Array;
  /** True to remove `--prefix` from the copied keys. */
  readonly noDestPrefix?: boolean;
  /** If set, only the changes from this revision on are copied. */
  readonly rev?: string;
  readonly maxTxnOps: string;
  readonly destCert?: string;
  readonly destKey?: string;
  readonly destCacert?: string;
  readonly destInsecureTransport?: string;
  readonly destUser?: string;
  readonly destPassword?: string;
}

/** How often the mirror prints the number of copied keys and changes. */
const COUNT_REPORT_INTERVAL_MS = 30_000;
const RETRY_DELAY_MS = 500;

export function makeMirrorCommand(): Command {
  const noDestPrefixOption = new Option("--no-dest-prefix", "remove --prefix from the keys");
  // `--no-dest-prefix` is a separate switch, not the negation of `--dest-prefix`.
  noDestPrefixOption.negate = false;
  return new Command("make-mirror")
    .description("copy keys to another cluster, and then each change; without leases and revisions")
    .argument("<destination>", "client address of the other cluster")
    .option("--prefix <prefix>", "copy only the keys with this prefix", argToBytes)
    .option("--dest-prefix <prefix>", "put this in the place of --prefix", argToBytes)
    .addOption(noDestPrefixOption)
    .option("--rev <revision>", "copy only the changes from this revision on")
    .option("--max-txn-ops <count>", "split a revision with more changes than this", "128")
    .option("--dest-cacert <file>", "like --cacert, for the destination")
    .option("--dest-cert <file>", "like --cert, for the destination")
    .option("--dest-key <file>", "like --key, for the destination")
    .option("--dest-insecure-transport [boolean]", "false: use TLS at the destination")
    .option("--dest-user <name[:password]>", "like --user, for the destination")
    .option("--dest-password <password>", "like --password, for the destination")
    .action(async (destination: string, flags: MirrorFlags) => {
      if (flags.noDestPrefix === true && flags.destPrefix?.length)
        throw usageError("--dest-prefix and --no-dest-prefix exclude one another.");
      const destinationFlags = await resolveDestinationFlags(destination, flags);
      let isConnected = false;
      const mirrorTo = (destinationClient: QuorateClient): Promise<void> => {
        isConnected = true;
        return withClient(flags, (source, { transport }) =>
          new Mirror(source, destinationClient, flags).run(transport!),
        );
      };
      // Pass an empty environment, because the environment variables hold the source cluster's login, which
      // must not be sent to the destination.
      await withEndpoints(destinationFlags, mirrorTo, {}).catch((error: unknown) => {
        throw isConnected ? error : destinationError(error);
      });
    });
}

async function resolveDestinationFlags(endpoints: string, flags: MirrorFlags): Promise<EtcdctlFlags> {
  let password = flags.destPassword;
  if (flags.destUser && !flags.destUser.includes(":") && !password) {
    // Prompt directly. The usual prompt caches passwords by user name, and both clusters may have a user with
    // the same name, such as root.
    password = await withTerminal((terminal) => terminal.promptSecret("Destination Password: "));
    if (!password) throw usageError("The password for the destination is missing. Give --dest-password.");
  }
  const flagEntries = Object.entries({
    cacert: flags.destCacert,
    cert: flags.destCert,
    key: flags.destKey,
    insecureTransport: flags.destInsecureTransport,
    user: flags.destUser,
    password,
    dialTimeout: flags.dialTimeout,
    commandTimeout: flags.commandTimeout,
  });
  return { ...Object.fromEntries(flagEntries.filter(([, value]) => value)), endpoints };
}

/**
 * Wraps an error from the destination cluster. Connection errors mention flags such as `--cacert`, which
 * apply to the source, so the message is rewritten to mention the `--dest-` flags.
 */
function destinationError(cause: unknown): CommandError {
  const text = messageOf(cause)
    .replace(/--(?=cacert|cert|key|user|password|insecure)/g, "--dest-")
    .replaceAll("--endpoints", "its address");
  return new CommandError(`The destination has failed: ${text}`, 1, { cause });
}

/**
 * Runs a write, and retries it while the destination is unavailable. A write whose outcome is unknown stops
 * the mirror, because that write might still be applied later and overwrite a newer value.
 */
async function writeWithRetries(write: () => Promise<unknown>): Promise<unknown> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await write();
    } catch (error) {
      const isUnavailable =
        error instanceof QuorateError && error.code === "UNAVAILABLE" && error.outcome === "definite";
      if (!isUnavailable) throw destinationError(error);
      if (attempt === 1) printWarning("the destination doesn't take writes, so the mirror waits for it");
      await pause(RETRY_DELAY_MS);
    }
  }
}

/** Copies all keys with a prefix to another cluster, and then copies every later change of these keys. */
class Mirror {
  readonly #sourcePrefix: Uint8Array;
  readonly #destinationPrefix: Uint8Array;
  readonly #range: KeyRange;
  readonly #firstRevision: number;
  readonly #txnOperationsMax: number;
  #copiedCount = 0;

  constructor(
    private readonly source: QuorateClient,
    private readonly target: QuorateClient,
    flags: MirrorFlags,
  ) {
    this.#sourcePrefix = flags.prefix ?? EMPTY_BYTES;
    const defaultPrefix = flags.noDestPrefix === true ? EMPTY_BYTES : this.#sourcePrefix;
    this.#destinationPrefix = flags.destPrefix?.length ? flags.destPrefix : defaultPrefix;
    this.#range = prefix(this.#sourcePrefix);
    this.#firstRevision = parseWholeNumber("--rev", flags.rev);
    this.#txnOperationsMax = parseWholeNumber("--max-txn-ops", flags.maxTxnOps, { min: 1 });
  }

  async run(transport: EndpointTransport): Promise<void> {
    using _countReportTimer = setInterval(
      () => process.stdout.write(`${this.#copiedCount}\n`),
      COUNT_REPORT_INTERVAL_MS,
    );
    const firstWatchedRevision = this.#firstRevision > 1 ? this.#firstRevision : (await this.#copyKeys()) + 1;
    using stream = new WatchResponses(transport, this.source.watchLogin(), (response) =>
      this.#copyChanges(response),
    );
    stream.add({ range: this.#range, fromRevision: firstWatchedRevision, progressNotify: true });
    await stream.failure;
  }

  /** Copies the current keys, and returns the source's revision at which they were read. */
  async #copyKeys(): Promise<number> {
    let revision = 0;
    for await (const page of keyPages(this.source, this.#range, 0)) {
      await forEachConcurrently(page.keyValues, async ({ key, value }) => {
        await writeWithRetries(() => this.target.put(this.#destinationKey(key), value));
        this.#copiedCount += 1;
      });
      ({ revision } = page);
    }
    return revision;
  }

  /**
   * Copies the events of a watch response to the destination. A response contains only complete revisions.
   * Each revision becomes one transaction, unless it has more changes than `--max-txn-ops`.
   */
  async #copyChanges(response: WatchResponse): Promise<void> {
    if (response.canceled) throw new CommandError("etcdserver: mvcc: required revision has been compacted");
    const events = response.events.map(toWatchEvent);
    let operations: Operation[] = [];
    for (const [index, { type, revision, keyValue }] of events.entries()) {
      const key = this.#destinationKey(keyValue.key);
      operations.push(type === "put" ? operation.put(key, keyValue.value) : operation.delete(key));
      if (events[index + 1]?.revision === revision && operations.length < this.#txnOperationsMax) continue;
      await writeWithRetries(() =>
        this.target
          .txn()
          .then(...operations)
          .commit(),
      );
      this.#copiedCount += operations.length;
      operations = [];
    }
  }

  #destinationKey(key: Uint8Array): Uint8Array {
    return Buffer.concat([this.#destinationPrefix, key.subarray(this.#sourcePrefix.length)]);
  }
}
