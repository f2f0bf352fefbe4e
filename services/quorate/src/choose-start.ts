import { quorateWords, type CalledName, type EtcdTool } from "./called-name";
import { etcdctlWords } from "./endpoints/etcdctl-words";
import { SERVICES, type Service } from "./run-service";

/** The commands for a running cluster, in the order of the help text. */
export const ETCDCTL_COMMANDS = [
  ...["put", "get", "del", "txn", "watch", "lease", "lock", "elect", "compact"],
  ...["status", "members", "member", "move-leader", "alarm", "user", "role", "auth"],
] as const;

export type EtcdctlCommand = (typeof ETCDCTL_COMMANDS)[number];

/** How much of the program a command line needs. `any` can run them all, but loads the most. */
export type Start =
  | { readonly kind: "member"; readonly flags: readonly string[] }
  | { readonly kind: "service"; readonly service: Service; readonly flags: readonly string[] }
  | { readonly kind: "etcd-tool"; readonly name: EtcdTool }
  | { readonly kind: "etcdctl" | "any" | "etcd-version" };

/** The commands of `etcdctl-commands.part.ts`. The last four are etcdctl's: Quorate answers them with the name of its own command. */
const OF_SMALL_PART = [
  ...[...ETCDCTL_COMMANDS, "version", "--version", "-V"],
  ...["endpoint", "snapshot", "defrag", "make-mirror"],
];

/** Words that the parser of commands answers or refuses itself. U+FFFD marks a word with bytes that aren't UTF-8. */
const FOR_THE_PARSER = /^(?:-h|--help|--version|--)$|\ufffd/;

export function chooseStart(given: readonly string[], called: CalledName = "quorate"): Start {
  if (called === "etcdctl" || called === "etcdutl") return { kind: "etcd-tool", name: called };
  if (called === "etcd" && given.some((word) => /^--?version(?:=true)?$/.test(word)))
    return { kind: "etcd-version" };
  const words = quorateWords(given, called);
  const [first, ...flags] = words[0] === "help" ? [...words.slice(1), "--help"] : words;
  const service = SERVICES.find((one) => one === first);
  if (service !== undefined) return { kind: "service", service, flags };
  const [name, ...rest] = etcdctlWords(words);
  const [next = "run"] = rest;
  if (
    name === "member" &&
    (next === "run" || next.startsWith("-")) &&
    !rest.some((word) => FOR_THE_PARSER.test(word))
  )
    return { kind: "member", flags: next === "run" ? rest.slice(1) : rest };
  return { kind: OF_SMALL_PART.some((one) => one === name) ? "etcdctl" : "any" };
}
