import { afterPrefix, equalBytes, printable } from "@quorate/base";
import type {
  AuthStatus,
  KeyPermission,
  KeyRange,
  ResponseHeader,
  ClusterAuth,
  CallOptions,
} from "@quorate/client";
import { goQuoted } from "../../output/go-quote";
import { headerFields } from "../../output/kv-fields";
import { base64, headerJson } from "../../output/kv-json";
import { renderDone } from "../../output/kv-output";
import {
  fieldLines,
  jsonLine,
  table,
  textLine,
  textLines,
  withoutZeros,
  type JsonObject,
  type OutputFormat,
} from "../../output/output-format";
import type { OutputFlags } from "../../connection/cluster-command";
import { printCall } from "../../connection/printed-call";

// The output of the user, role and auth commands matches etcdctl's. Only the table format is an addition.

/** Makes a change to users or roles, and prints `successMessage`. */
export function printAuthChange(
  flags: OutputFlags,
  successMessage: string,
  change: (auth: ClusterAuth, options: CallOptions) => Promise<unknown>,
): Promise<void> {
  return printCall(
    flags,
    ({ auth }, options) => change(auth, options),
    (_result, format, header) => renderDone(successMessage, format, header),
  );
}

/**
 * Formats a list of user or role names.
 *
 * @param kind The name of the list in JSON: `users` or `roles`.
 */
export function renderNames(
  kind: "users" | "roles",
  names: readonly string[],
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  switch (format) {
    case "json":
      return jsonLine({ header: headerJson(header), ...withoutZeros({ [kind]: names }) });
    case "fields": {
      const title = kind === "users" ? "Users" : "Roles";
      const line = [`"${title}" :`, ...names.map((name) => goQuoted(name))].join(" ");
      return Buffer.concat([fieldLines(headerFields(header)), textLine(line)]);
    }
    case "table":
      return table(
        [kind === "users" ? "USER" : "ROLE"],
        names.map((name) => [name]),
      );
    case "simple":
      return textLines(names);
  }
}

export function renderUser(
  user: string,
  roles: readonly string[],
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  if (format === "table") return table(["USER", "ROLES"], [[user, roles]]);
  if (format !== "simple") return renderNames("roles", roles, format, header);
  return textLines([`User: ${user}`, ["Roles:", ...roles].join(" ")]);
}

export function renderRole(
  role: string,
  permissions: readonly KeyPermission[],
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  switch (format) {
    case "json":
      return jsonLine({
        header: headerJson(header),
        ...withoutZeros({ perm: permissions.map(permissionJson) }),
      });
    case "fields":
      return Buffer.concat([
        fieldLines(headerFields(header)),
        ...permissions.flatMap(({ access, range: { start, end = "" } }) => [
          textLine(`"PermType" :  ${access.toUpperCase()}`), // with two spaces, as in etcdctl
          fieldLines([
            ["Key", start],
            ["RangeEnd", end],
          ]),
        ]),
      ]);
    case "table":
      return table(
        ["ACCESS", "KEYS"],
        permissions.map(({ access, range }) => [access, rangeText(range)]),
      );
    case "simple": {
      const permissionLinesFor = (access: "read" | "write"): string[] =>
        permissions
          .filter((permission) => permission.access === access || permission.access === "readwrite")
          .map(({ range }) => `\t${permissionLine(range)}`);
      const lines = [
        `Role ${printable(role)}`,
        "KV Read:",
        ...permissionLinesFor("read"),
        "KV Write:",
        ...permissionLinesFor("write"),
      ];
      return Buffer.from(`${lines.join("\n")}\n`);
    }
  }
}

export function renderAuthStatus(
  { enabled, revision }: AuthStatus,
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  switch (format) {
    case "json":
      return jsonLine({
        header: headerJson(header),
        ...withoutZeros({ enabled, authRevision: revision }),
      });
    case "fields":
      return fieldLines([...headerFields(header), ["Enabled", enabled], ["AuthRevision", revision]]);
    case "table":
      return table(["ENABLED", "AUTH REVISION"], [[`${enabled}`, `${revision}`]]);
    case "simple":
      return textLines([`Authentication Status: ${enabled}`, `AuthRevision: ${revision}`]);
  }
}

/** Formats a key range as etcdctl does: `a`, `[a, b)` or `[a, <open ended>`. */
export function rangeText({ start, end }: KeyRange): string {
  const key = Buffer.from(start).toString();
  if (end === undefined) return key;
  return isOpenEnded(end) ? `[${key}, <open ended>` : `[${key}, ${Buffer.from(end).toString()})`;
}

/**
 * Formats the key range of a permission, with control characters escaped. The range of all keys is an
 * exception: it starts with a zero byte, which etcdctl prints unescaped. Printing that byte is safe, because
 * it doesn't come from user input.
 */
function permissionLine(range: KeyRange): string {
  const text = rangeText(range) + prefixAnnotation(range);
  return text === "[\0, <open ended>" ? text : printable(text);
}

function prefixAnnotation({ start, end }: KeyRange): string {
  const prefixRangeEnd = start.length === 0 || end === undefined ? undefined : afterPrefix(start);
  const isPrefix = prefixRangeEnd !== undefined && end !== undefined && equalBytes(prefixRangeEnd, end);
  return isPrefix ? ` (prefix ${Buffer.from(start).toString()})` : "";
}

function isOpenEnded(end: Uint8Array): boolean {
  return end.length === 1 && end[0] === 0;
}

function permissionJson({ access, range: { start, end } }: KeyPermission): JsonObject {
  return withoutZeros({
    permType: ["read", "write", "readwrite"].indexOf(access),
    key: base64(start),
    range_end: end === undefined ? "" : base64(end),
  });
}
