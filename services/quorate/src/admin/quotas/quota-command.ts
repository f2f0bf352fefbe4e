import type { QuotaOwner } from "@quorate/client";
import { QUOTA_LIMIT_NAMES } from "@quorate/inspection";
import { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { printCall } from "../../connection/printed-call";
import { renderCounts } from "../../output/output-format";
import { usageError } from "../../terminal/command-error";
import { argToBytes } from "../../terminal/arg-bytes";
import { explainIfEtcd } from "../inspect/inspection-flags";
import { LIMIT_FLAGS, parseLimits, ownerAndLogin, type LimitFlags } from "./quota-flags";
import { renderQuotas } from "./quota-output";

type QuotaAction = (owner: QuotaOwner | undefined, flags: OutputFlags & LimitFlags) => Promise<void>;

/** `quorate quota set`, `list` and `remove`. */
export function quotaCommand(): Command {
  const quotaSetCommand = quotaSubcommand("set", (optionalOwner, flags) => {
    const owner = requireOwner(optionalOwner);
    const limits = parseLimits(owner, flags);
    return printCall(
      flags,
      async ({ quotas }) => [await quotas.set(owner, limits).catch(explainIfEtcd)],
      renderQuotas,
    );
  }).description("set the quota of a prefix or a user, in place of all limits that it had");
  for (const name of QUOTA_LIMIT_NAMES) {
    const { appliesTo, value, help } = LIMIT_FLAGS[name];
    quotaSetCommand.option(`--${name} <${value}>`, `for a ${appliesTo.join(" or ")}: ${help}`);
  }
  quotaSetCommand.addHelpText(
    "after",
    "\nSizes: KB, MB, GB and TB are powers of 1000. KiB, MiB, GiB and TiB are powers of 1024.",
  );
  const listCommand = quotaSubcommand("list", (owner, flags) =>
    printCall(flags, ({ quotas }) => quotas.list(owner).catch(explainIfEtcd), renderQuotas),
  ).description("show quotas and their use: all, those within a prefix, or that of a user");
  const removeCommand = quotaSubcommand("remove", (optionalOwner, flags) => {
    const owner = requireOwner(optionalOwner);
    return printCall(
      flags,
      ({ quotas }) => quotas.remove(owner).catch(explainIfEtcd),
      (_, format) => renderCounts("Quota removed", { removed: 1 }, format),
    );
  }).description("remove the quota of a prefix or a user");
  return new Command("quota")
    .description("manage the storage quotas and rate limits of prefixes and users")
    .addCommand(quotaSetCommand)
    .addCommand(listCommand)
    .addCommand(removeCommand);
}

/** Builds a subcommand that takes the owner of a quota, which is either a key prefix or a user. */
function quotaSubcommand(name: string, action: QuotaAction): Command {
  const command = clusterCommand(name).argument("[prefix]", "", argToBytes);
  const userFlagValues: string[] = [];
  command.options.find(({ long }) => long === "--user")!.description =
    "NAME in place of a prefix: whose quota it is. NAME:PASSWORD, also as a second --user: who logs in (env QUORATE_USER)";
  command.on("option:user", (user: string) => userFlagValues.push(user));
  return command.action((prefix: Uint8Array | undefined) => {
    const { owner, login } = ownerAndLogin(prefix, userFlagValues);
    // Overwrite the command's `user` option with the login, without the quota's owner. The code that prints
    // advice after a failure reads that option too.
    return action(owner, command.setOptionValue("user", login).opts());
  });
}

function requireOwner(owner: QuotaOwner | undefined): QuotaOwner {
  if (owner === undefined) throw usageError("Say whose quota it is: give a prefix, or --user NAME.");
  return owner;
}
