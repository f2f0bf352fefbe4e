import type { Command } from "commander";
import { wordBytes } from "./terminal/word-bytes";
import { alarmCommand } from "./admin/members/alarm-command";
import { authCommand } from "./admin/users/auth-command";
import { roleCommand } from "./admin/users/role-commands";
import { userCommand } from "./admin/users/user-commands";
import { clusterCommand, keyOptions } from "./connection/cluster-command";
import { electCommand } from "./client/elect-command";
import { historyCommand } from "./client/history-command";
import { leaseCommand } from "./client/lease-commands";
import { lockCommand } from "./client/lock-command";
import { memberCommand, memberListCommand, moveLeaderCommand } from "./admin/members/member-commands";
import { undeleteCommand } from "./admin/restore/undelete-command";
import { watchCommand } from "./client/watch-command";
import { compactCommand, delCommand, getCommand, putCommand, txnCommand } from "./client/key-commands";
import { statusCommand } from "./admin/members/status-command";

/** Returns the commands for a running cluster. Their names and flags are those of etcdctl. */
export function kvCommands(): Command[] {
  const watch = keyOptions(
    clusterCommand("watch").argument("<key>", "", wordBytes).argument("[range-end]", "", wordBytes),
  );
  return [
    putCommand(),
    getCommand(),
    delCommand(),
    txnCommand(),
    watchCommand(watch),
    historyCommand(clusterCommand("history")),
    undeleteCommand(keyOptions(clusterCommand("undelete"))),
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
