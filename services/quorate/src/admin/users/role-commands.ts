import { everyKey, exactly, type KeyAccess, type KeyRange } from "@quorate/client";
import { Command } from "commander";
import { usageError } from "../../terminal/command-error";
import { wordBytes } from "../../terminal/word-bytes";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { keyRange, type KeyFlags } from "../../client/range-flags";
import { printAuthCall } from "./auth-call";
import { rangeText, renderDone, renderNames, renderRole } from "./auth-output";

interface RangeFlags extends OutputFlags, Pick<KeyFlags, "prefix" | "fromKey"> {}

const ACCESSES: readonly string[] = ["read", "write", "readwrite"] satisfies KeyAccess[];

/** `quorate role …`, with the commands of `etcdctl role`. */
export function roleCommand(): Command {
  return new Command("role")
    .description("manage roles, and the keys that they may use")
    .addCommand(
      clusterCommand("add")
        .description("add a role, which may use no keys yet")
        .argument("<role>")
        .action((role: string, flags: OutputFlags) =>
          printAuthCall(
            flags,
            (auth, options) => auth.addRole(role, options),
            (_done, format, header) => renderDone(`Role ${role} created`, format, header),
          ),
        ),
    )
    .addCommand(
      clusterCommand("delete")
        .description("delete a role, and take it from all users")
        .argument("<role>")
        .action((role: string, flags: OutputFlags) =>
          printAuthCall(
            flags,
            (auth, options) => auth.removeRole(role, options),
            (_done, format, header) => renderDone(`Role ${role} deleted`, format, header),
          ),
        ),
    )
    .addCommand(
      clusterCommand("get")
        .description("show what a role may do")
        .argument("<role>")
        .action((role: string, flags: OutputFlags) =>
          printAuthCall(
            flags,
            (auth, options) => auth.permissionsOf(role, options),
            (permissions, format, header) => renderRole(role, permissions, format, header),
          ),
        ),
    )
    .addCommand(
      clusterCommand("list")
        .description("list the roles")
        .action((flags: OutputFlags) =>
          printAuthCall(
            flags,
            (auth, options) => auth.roles(options),
            (names, format, header) => renderNames("roles", names, format, header),
          ),
        ),
    )
    .addCommand(grantPermissionCommand())
    .addCommand(revokePermissionCommand());
}

function grantPermissionCommand(): Command {
  return rangeOptions(
    clusterCommand("grant-permission")
      .description("let a role use a key or a range of keys")
      .argument("<role>")
      .argument("<access>", ACCESSES.join(", "))
      .argument("<key>", "", wordBytes)
      .argument("[range-end]", "", wordBytes),
  ).action(
    async (role: string, text: string, key: Uint8Array, end: Uint8Array | undefined, flags: RangeFlags) => {
      const access = accessOf(text);
      const range = permittedRange(key, end, flags);
      await printAuthCall(
        flags,
        (auth, options) => auth.grantPermission(role, access, range, options),
        (_done, format, header) => renderDone(`Role ${role} updated`, format, header),
      );
    },
  );
}

function revokePermissionCommand(): Command {
  return rangeOptions(
    clusterCommand("revoke-permission")
      .description("take back a permission, for the same key or range as it was granted")
      .argument("<role>")
      .argument("<key>", "", wordBytes)
      .argument("[range-end]", "", wordBytes),
  ).action(async (role: string, key: Uint8Array, end: Uint8Array | undefined, flags: RangeFlags) => {
    const range = permittedRange(key, end, flags);
    const given = rangeText({ ...range, start: key });
    const what = `${range.end === undefined ? "key" : "range"} ${given}`;
    await printAuthCall(
      flags,
      (auth, options) => auth.revokePermission(role, range, options),
      (_done, format, header) =>
        renderDone(`Permission of ${what} is revoked from role ${role}`, format, header),
    );
  });
}

function rangeOptions(command: Command): Command {
  return command
    .option("--prefix", "all keys that begin with <key>")
    .option("--from-key", "<key> and all keys after it");
}

/** @throws {CommandError} */
function accessOf(text: string): KeyAccess {
  const access = text.toLowerCase();
  if (ACCESSES.includes(access)) return access as KeyAccess;
  throw usageError(`"${text}" is not one of ${ACCESSES.join(", ")}.`);
}

/** As in etcdctl, an empty key stands for a zero byte, or with `--prefix` or `--from-key` for all keys. */
function permittedRange(key: Uint8Array, end: Uint8Array | undefined, flags: RangeFlags): KeyRange {
  const { prefix, fromKey } = flags;
  const others = { ...(prefix && { prefix }), ...(fromKey && { fromKey }) };
  if (end !== undefined) return keyRange(key.length === 0 ? "\0" : key, { ...others, rangeEnd: end });
  if (key.length > 0) return keyRange(key, others);
  return prefix || fromKey ? everyKey() : exactly("\0");
}
