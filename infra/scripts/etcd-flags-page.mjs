// The page docs/reference/etcd-flags.md, from the table that a member reads flags by.
import { ETCD_COMMAND_FLAGS, ETCD_FLAGS } from "../../services/member/dist/options/etcd-flag-table.js";

/** @param tools `table(head, rows)` makes a table, and `cell(text)` turns plain text into Markdown. */
export function etcdFlagsPage({ generated, table, cell }) {
  const groups = Object.entries(ETCD_FLAGS).map(
    ([group, flags]) =>
      `### ${group}\n\n${flagTable(Object.entries(flags).map(([name, { effect }]) => [name, ...rowOf(effect, cell)]))}`,
  );
  const first = Object.entries(ETCD_COMMAND_FLAGS).map(([name, note]) => [name, "works", note]);
  function flagTable(rows) {
    return table(
      ["flag", "here", "details"],
      rows.map(([name, ...rest]) => [`\`--${name}\``, ...rest]),
    );
  }
  return `${generated}

# etcd's flags

\`quorate member\` takes the command line, the variables and the configuration file of etcd 3.4 to 3.7. This page lists every flag of these
versions. The meaning of those that work, and Quorate's own, are on the page [options](options.md#quorate-member).

- **works**: as in etcd, except for what the last column says.
- **no effect**: the member starts, and logs a warning with the reason. A switch that asks for what always applies here causes no warning.
- **refused**: the member doesn't start, because it would do something else than its user expects.

## How they are read

| given as | rules |
| --- | --- |
| flags | One dash or two, \`--name value\` or \`--name=value\`. The last one counts. A switch never takes the next argument: \`--pre-vote=false\`, not \`--pre-vote false\`. Numbers and times are Go's: \`0x10\`, \`1h30m\`. |
| names with \`experimental-\` | Many flags had this prefix in some versions. Both spellings are taken everywhere. |
| variables | \`ETCD_\` and the name of the flag: \`ETCD_DATA_DIR\`. An empty one counts as unset. Others that begin with \`ETCD_\` cause a warning: Kubernetes makes some for a Service with the name etcd. |
| flag and variable | The flag wins, then \`QUORATE_*\`, then \`ETCD_*\`. etcd refuses a flag beside its variable. |
| \`--config-file\` | etcd's YAML, in UTF-8 or UTF-16. Flags and variables don't count then, and a warning names those that were given. Only \`QUORATE_AUTO_HEAL\`, \`QUORATE_BROKER_WAIT_MS\`, \`QUORATE_SITE\`, \`QUORATE_WITNESS\`, \`QUORATE_MEMBER_FILES\`, \`QUORATE_KUBERNETES_ACCOUNT\` and \`QUORATE_DEFAULT_AUTO_COMPACTION_MODE\` count where the file is silent. Times may be text (\`5s\`) or nanoseconds, lists may have brackets or commas. Anchors and merge keys work, and only the first document counts. Unknown settings cause a warning. In the two groups for transport security they stop the start, unless they are empty or false; so does \`allowed-cn\` for clients. |
| a number beyond the limit here | The limit counts, with a warning. |
| a member that has data | Flags for the first start don't count, as in etcd. |

## Flags

${flagTable(first)}

${groups.join("\n\n")}
`;
}

function rowOf(effect, cell) {
  if (effect.kind === "works") return ["works", effect.note];
  if (effect.kind === "ignored") return ["no effect", sentence(cell(effect.why))];
  if (effect.onlyWithoutData) return ["refused for a new member", sentence(cell(effect.why))];
  const harmless = effect.harmless.map((value) => `\`${value}\``).join(", ");
  return ["refused", `${sentence(cell(effect.why))} Without effect: ${harmless}.`];
}

function sentence(text) {
  return `${text[0].toUpperCase()}${text.slice(1)}.`;
}
