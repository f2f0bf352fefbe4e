import type { Command } from "commander";
import { alarmCommand } from "./admin/members/alarm-command";
import { authCommand } from "./admin/users/auth-command";
import { roleCommand } from "./admin/users/role-commands";
import { userCommand } from "./admin/users/user-commands";
import { electCommand } from "./client/elect-command";
import { historyCommand } from "./client/history-command";
import { leaseCommand } from "./client/lease-commands";
import { lockCommand } from "./client/lock-command";
import {
  memberCommand,
  memberListCommand,
  moveLeaderCommand,
  statusCommand,
} from "./admin/members/member-commands";
import { undeleteCommand } from "./admin/restore/undelete-command";
import { watchCommand } from "./client/watch-command";
import { compactCommand, delCommand, getCommand, putCommand, txnCommand } from "./client/key-commands";

/** Returns the commands for a running cluster. Their names and flags are those of etcdctl. */
export function kvCommands(): Command[] {
  return [
    putCommand(),
    getCommand(),
    delCommand(),
    txnCommand(),
    watchCommand(),
    historyCommand(),
    undeleteCommand(),
    leaseCommand(),
    lockCommand(),
    electCommand(),
    compactCommand(),
    statusCommand(),
    memberListCommand("members"),
    memberCommand(),
    moveLeaderCommand(),
    alarmCommand(),
    userCommand(),
    roleCommand(),
    authCommand(),
  ];
}
