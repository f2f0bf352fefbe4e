import { Command } from "commander";
import { CommandError } from "../terminal/command-error";

export const OFFLINE_DEFRAG_MESSAGE =
  "A data directory of Quorate needs no defragmentation: a running member frees unused space by itself. Leave this step out.";

/** The commands of etcd's tools that make no sense with Quorate, and why. */
const UNSUPPORTED_COMMAND_REASONS = {
  defrag: OFFLINE_DEFRAG_MESSAGE,
  downgrade:
    "Quorate can't be downgraded to a version of etcd. To go back to etcd, restore a snapshot with etcd's own etcdutl.",
  datascale:
    "The memory of a member of Quorate doesn't follow the number of keys. Its option --memory-limit bounds it.",
  migrate: "Quorate has no storage versions of etcd. A member converts its data by itself, at its start.",
  backup: "This command copies etcd's v2 store, which Quorate doesn't have. Use `etcdctl snapshot save`.",
  check: "This command checks etcd's v2 store, which Quorate doesn't have.",
} as const;

/**
 * Builds a command that always fails with the reason why Quorate doesn't support it, regardless of its
 * arguments.
 */
export function unsupportedCommand(name: keyof typeof UNSUPPORTED_COMMAND_REASONS): Command {
  return new Command(name)
    .summary("not with Quorate")
    .description(UNSUPPORTED_COMMAND_REASONS[name])
    .allowUnknownOption()
    .allowExcessArguments()
    .action(() => Promise.reject(new CommandError(UNSUPPORTED_COMMAND_REASONS[name])));
}
