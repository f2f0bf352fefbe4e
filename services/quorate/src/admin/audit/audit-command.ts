import { resolve } from "node:path";
import { keyText } from "@quorate/inspection";
import { isSearchableOperation, type AuditQuery } from "@quorate/kv-gateway";
import { Command, Option } from "commander";
import { BrokerConnection } from "../backup/broker-connection";
import { argToBytes } from "../../terminal/arg-bytes";
import { CommandError, usageError } from "../../terminal/command-error";
import { addBrokerOptions, type OutputFlags } from "../../connection/cluster-command";
import { entryLine } from "./audit-output";
import { type AuditSource, fileSource } from "./sources";
import { findEntries } from "./find-entries";
import { gatewaySource } from "./gateway-source";
import { parseSinceFlag } from "../inspect/inspection-flags";
import { textLine } from "../../output/output-format";
import { parseWholeNumber } from "../../terminal/whole-number";

interface AuditFlags extends Omit<OutputFlags, "key"> {
  readonly key?: Uint8Array;
  readonly prefix?: Uint8Array;
  readonly user?: string;
  readonly operation?: string;
  readonly denied?: boolean;
  readonly since?: string;
  readonly limit: string;
  readonly json?: boolean;
  readonly file?: readonly string[];
}

/** `quorate audit`: who did what to which keys. */
export function auditCommand(): Command {
  return addBrokerOptions(new Command("audit"))
    .description("show who did what to which keys, by the audit logs of all members")
    .option(
      "--key <key>",
      "only requests for this key, and the expiry or revocation of its lease",
      argToBytes,
    )
    .option("--prefix <key>", "only requests for keys that begin like this", argToBytes)
    .option("--user <name>", "only requests of this user")
    .option(
      "--operation <name>",
      "only this operation, such as DeleteRange; delete or put: all operations that do so",
    )
    .option("--denied", "only requests that were refused for lack of permission")
    .option(
      "--since <time>",
      "only what happened since this time: 30m, 2h, or a time such as 2026-01-31T12:00:00Z",
    )
    .option("--limit <count>", "largest number of entries; the newest are shown", "1000")
    .option("--json", "print the entries as they are in the log")
    .option("--file <files...>", "read these audit logs on this machine, with the files FILE.1, FILE.2, …")
    .addOption(new Option("--endpoints <urls>").hideHelp())
    .action(async (flags: AuditFlags) => {
      if (flags.endpoints !== undefined)
        throw usageError(
          "Client addresses don't serve audit logs. Give --nats-url, or --file on a member's machine.",
        );
      const query = toQuery(flags, Date.now());
      const {
        entries,
        grants: grantsByLeaseId,
        gaps,
        warnings,
      } = await withAuditSource(flags, (source) => findEntries(query, source));
      const isJson = flags.json === true || flags.writeOut === "json";
      const lines = entries.map((entry) =>
        isJson ? JSON.stringify(entry) : entryLine(entry, grantsByLeaseId),
      );
      for (const line of lines) process.stdout.write(textLine(line));
      if (entries.length === 0 && gaps.length === 0 && !isJson) process.stderr.write("No entry fits.\n");
      for (const warning of new Set(warnings)) process.stderr.write(textLine(`warning: ${warning}.`));
      if (gaps.length > 0)
        throw new CommandError(`The result is incomplete: ${[...new Set(gaps)].join("; ")}.`);
    });
}

async function withAuditSource<T>(
  flags: AuditFlags,
  action: (source: AuditSource) => Promise<T>,
): Promise<T> {
  if (flags.file !== undefined) return await action(fileSource(flags.file.map((path) => resolve(path))));
  // In this command, --user and --key filter the audit entries, so they must not be passed on as login flags.
  // The command logs in to the broker with the administrator's secret instead.
  const { user: _user, key: _key, ...connectionFlags } = flags;
  await using connection = await BrokerConnection.open(connectionFlags);
  const { transport, subjects, denied } = connection;
  const source = gatewaySource({ transport, subjects, newInbox: () => connection.newInbox() });
  return await denied.guard(action(source));
}

/**
 * Builds the query from the command's flags.
 *
 * @throws {CommandError} A flag is invalid.
 */
function toQuery(
  { key, prefix, user, operation, denied, since, limit }: AuditFlags,
  now: number,
): AuditQuery {
  if (operation !== undefined && !isSearchableOperation(operation))
    throw usageError(
      `--operation "${operation}" is neither an operation, such as DeleteRange, nor an action on a key, such as delete or put.`,
    );
  return {
    ...(key !== undefined && { key: keyText(key) }),
    ...(prefix !== undefined && { prefix: keyText(prefix) }),
    ...(user !== undefined && { user }),
    ...(operation !== undefined && { operation }),
    ...(denied === true && { denied }),
    ...(since !== undefined && { since: new Date(parseSinceFlag(since, now)).toISOString() }),
    limit: parseWholeNumber("--limit", limit, { min: 1 }),
  };
}
