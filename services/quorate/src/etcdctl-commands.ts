import type { Command } from "commander";
import { alarmCommand } from "./admin/members/alarm-command";
import { authCommand } from "./admin/users/auth-command";
import { roleCommand } from "./admin/users/role-commands";
import { userCommand } from "./admin/users/user-commands";
import { electCommand } from "./client/elect-command";
import { leaseCommand } from "./client/lease-commands";
import { lockCommand } from "./client/lock-command";
import {
  memberCommand,
  memberListCommand,
  moveLeaderCommand,
  statusCommand,
} from "./admin/members/member-commands";
import { watchCommand } from "./client/watch-command";
import { compactCommand, delCommand, getCommand, putCommand, txnCommand } from "./client/key-commands";
import type { Dialect } from "./client/dialect";
import { ETCDCTL_COMMANDS, type EtcdctlCommand } from "./choose-start";

const COMMAND_BUILDERS: Readonly<Record<EtcdctlCommand, (dialect: Dialect) => Command>> = {
  put: putCommand,
  get: getCommand,
  del: delCommand,
  txn: txnCommand,
  watch: watchCommand,
  lease: leaseCommand,
  lock: lockCommand,
  elect: electCommand,
  compact: compactCommand,
  status: statusCommand,
  members: () => memberListCommand("members"),
  member: memberCommand,
  "move-leader": moveLeaderCommand,
  alarm: () => alarmCommand(),
  user: userCommand,
  role: roleCommand,
  auth: authCommand,
};

/** Returns the commands for a running cluster. Their names and flags are those of etcdctl. */
export function kvCommands(dialect: Dialect = "quorate"): Command[] {
  return ETCDCTL_COMMANDS.map((name) => COMMAND_BUILDERS[name](dialect));
}
