import { everyKey, exactly, type KeyAccess, type KeyRange } from "@quorate/client";
import { Command } from "commander";
import { usageError } from "../../terminal/command-error";
import { clusterCommand, type OutputFlags, addRangeArguments } from "../../connection/cluster-command";
import type { Dialect } from "../../client/dialect";
import { keyRange, type KeyFlags } from "../../client/range-flags";
import { rangeText, renderNames, renderRole, printAuthChange } from "./auth-output";
import { printCall } from "../../connection/printed-call";

type RangeFlags = OutputFlags & Omit<KeyFlags, "rangeEnd"> & { readonly all?: boolean };

const ACCESS_TYPES: readonly string[] = ["read", "write", "readwrite"] satisfies KeyAccess[];

/** `quorate role …`, with the commands of `etcdctl role`. */
export function roleCommand(dialect: Dialect): Command {
  return new Command("role")
    .description("manage roles (RBAC), and the keys that they may use")
    .addCommand(
      clusterCommand("add")
        .description("add a role, which may use no keys yet")
        .argument("<role>")
        .action((role: string, flags: OutputFlags) =>
          printAuthChange(flags, `Role ${role} created`, (auth, options) => auth.addRole(role, options)),
        ),
    )
    .addCommand(
      clusterCommand("delete")
        .description("delete a role, and take it from all users")
        .argument("<role>")
        .action((role: string, flags: OutputFlags) =>
          printAuthChange(flags, `Role ${role} deleted`, (auth, options) => auth.removeRole(role, options)),
        ),
    )
    .addCommand(
      clusterCommand("get")
        .description("show what a role may do")
        .argument("<role>")
        .action((role: string, flags: OutputFlags) =>
          printCall(
            flags,
            ({ auth }, options) => auth.permissionsOf(role, options),
            (permissions, format, header) => renderRole(role, permissions, format, header),
          ),
        ),
    )
    .addCommand(
      clusterCommand("list")
        .description("list the roles")
        .action((flags: OutputFlags) =>
          printCall(
            flags,
            ({ auth }, options) => auth.roles(options),
            (names, format, header) => renderNames("roles", names, format, header),
          ),
        ),
    )
    .addCommand(grantPermissionCommand(dialect))
    .addCommand(revokePermissionCommand());
}

function grantPermissionCommand(dialect: Dialect): Command {
  return addRangeArguments(
    clusterCommand("grant-permission")
      .description("let a role use a key or a range of keys")
      .argument("<role>")
      .argument("<access>", ACCESS_TYPES.join(", ")),
  )
    .option("--all", "with the key '' and --prefix: confirm that the role may use every key")
    .action(
      async (
        role: string,
        accessText: string,
        key: Uint8Array,
        rangeEnd: Uint8Array | undefined,
        flags: RangeFlags,
      ) => {
        const access = parseAccess(accessText);
        if (dialect === "quorate" && key.length === 0 && flags.all !== true)
          throw usageError("The key is empty. To grant every key, give '' --prefix --all.");
        const range = permittedRange(key, rangeEnd, flags);
        await printAuthChange(flags, `Role ${role} updated`, (auth, options) =>
          auth.grantPermission(role, access, range, options),
        );
      },
    );
}

function revokePermissionCommand(): Command {
  return addRangeArguments(
    clusterCommand("revoke-permission")
      .description("revoke a permission, for the same key or range as it was granted")
      .argument("<role>"),
  ).action(async (role: string, key: Uint8Array, rangeEnd: Uint8Array | undefined, flags: RangeFlags) => {
    const range = permittedRange(key, rangeEnd, flags);
    const keysText = rangeText({ ...range, start: key });
    const description = `${range.end === undefined ? "key" : "range"} ${keysText}`;
    await printAuthChange(
      flags,
      `Permission of ${description} is revoked from role ${role}`,
      (auth, options) => auth.revokePermission(role, range, options),
    );
  });
}

/**
 * Parses the access type of a permission.
 *
 * @throws {CommandError} The text isn't `read`, `write` or `readwrite`.
 */
function parseAccess(text: string): KeyAccess {
  const access = text.toLowerCase();
  if (ACCESS_TYPES.includes(access)) return access as KeyAccess;
  throw usageError(`"${text}" is not one of ${ACCESS_TYPES.join(", ")}.`);
}

/**
 * Returns the key range that a permission covers. As in etcdctl, an empty key means the key `\0`. With
 * `--prefix` or `--from-key`, an empty key means all keys.
 */
function permittedRange(key: Uint8Array, rangeEnd: Uint8Array | undefined, flags: RangeFlags): KeyRange {
  if (rangeEnd !== undefined) return keyRange(key.length === 0 ? "\0" : key, flags, rangeEnd);
  if (key.length > 0) return keyRange(key, flags);
  return flags.prefix || flags.fromKey ? everyKey() : exactly("\0");
}
