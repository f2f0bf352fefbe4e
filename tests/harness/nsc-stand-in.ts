import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { succeed } from "./child-process";
import { NatsOperator } from "./nats-operator";

/**
 * A shell script that stands in for `nsc`. It knows no user at first. Instead of a user's credentials it
 * prints the flags with which the user was added.
 */
const NSC = String.raw`#!/bin/sh
case "$1 $2" in
  "add user") shift 2; printf '%s\n' "$@" > "$0.$2.$4" ;;
  "generate creds") cat "$0.$4.$6" ;;
  "add account" | "push --account") ;;
  *) exit 1 ;;
esac
`;

export function writeNscStandIn(directory: string): void {
  writeFileSync(join(directory, "nsc"), NSC, { mode: 0o755 });
}

/**
 * Runs the script `nsc-users.sh` in `out`, and signs these users as the script has asked. Neither Debian nor
 * conda-forge has `nsc`.
 *
 * @returns The brokers' configuration.
 */
export async function runNscScript(out: string, users: readonly string[]): Promise<string> {
  writeNscStandIn(out);
  await succeed("env", [`PATH=${out}:${process.env["PATH"]}`, "sh", join(out, "nsc-users.sh")]);
  const operator = new NatsOperator();
  const [text, list] = [{ type: "string" }, { type: "string", multiple: true }] as const;
  for (const user of users) {
    const path = join(out, "credentials", `${user}.creds`);
    const { values } = parseArgs({
      args: readFileSync(path, "utf8").trim().split("\n"),
      options: { account: text, name: text, "allow-pub": list, "allow-sub": list, "deny-sub": list },
    });
    const permissions = {
      pub: { allow: values["allow-pub"] ?? [] },
      sub: { allow: values["allow-sub"] ?? [], deny: values["deny-sub"] ?? [] },
    };
    writeFileSync(path, operator.user(values.account!, { permissions }).creds);
  }
  return operator.configuration();
}
