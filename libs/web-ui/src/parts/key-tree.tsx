import { keyLabel, numberText, sizeText, type Usage, type UsageEntry } from "@quorate/inspection";
import type { VNode } from "preact";
import { readUsage } from "../gateway/cluster";
import { polled, useLive } from "../loading";
import { replaceRoute, useRoute } from "../router";
import { keyRange } from "../values/key-ranges";
import {
  linkTo,
  expandedDirectories,
  pageStarts,
  routeToKey,
  toggleItem,
  type ViewRoute,
} from "../values/view-route";
import { Pager } from "./controls";
import { Loaded } from "./loaded";

const KEY_TREE_POLL_INTERVAL_MS = 15_000;

/** Shows one level of the key tree, a page at a time. Deeper levels are read when they are expanded. */
export function KeyTree({ prefix }: { readonly prefix: string }): VNode {
  const route = useRoute();
  const pageStartKey = pageStarts(route, prefix).at(-1) ?? "";
  const usage = useLive(
    polled((signal) => readUsage(prefix, pageStartKey, signal), { everyMs: KEY_TREE_POLL_INTERVAL_MS }),
    [prefix, pageStartKey],
  );
  return (
    <>
      <Pager list={prefix} itemsLabel="keys" next={usage.value?.next} />
      <Loaded live={usage} to="list these keys">
        {(page) =>
          page.entries.length === 0 ? (
            <p class="quiet">No keys.</p>
          ) : (
            <ul class="tree">
              {entriesOfPage(page).map((entry) => (
                <TreeNode key={entry.name} prefix={prefix} route={route} entry={entry} />
              ))}
            </ul>
          )
        }
      </Loaded>
    </>
  );
}

/**
 * Returns the entries of a usage report (sizes of keys and prefixes) that belong to the current page. The
 * report for the first page also includes the large entries of later pages, for rankings by size. Those are
 * filtered out.
 */
function entriesOfPage({ entries, next }: Usage): readonly UsageEntry[] {
  if (next === undefined) return entries;
  const nextPageStart = keyRange(next).start;
  // The next page may begin with the first key under a prefix. The entry for that prefix sorts before the
  // key, but it also belongs to the next page.
  const isOnLaterPage = ({ name, isPrefix }: UsageEntry): boolean => {
    const { start } = keyRange(name);
    return start >= nextPageStart || (isPrefix && nextPageStart.startsWith(start));
  };
  return entries.filter((entry) => !isOnLaterPage(entry));
}

function TreeNode({
  prefix,
  route,
  entry,
}: {
  readonly prefix: string;
  readonly route: ViewRoute;
  readonly entry: UsageEntry;
}): VNode {
  const { name, isPrefix, keys, bytes } = entry;
  const parentPrefix = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const label = keyLabel((name.startsWith(parentPrefix) && name.slice(parentPrefix.length)) || name);
  if (!isPrefix)
    return (
      <li>
        <a href={linkTo(routeToKey(route, name))} aria-current={name === route.key}>
          <span>{label}</span> <small>{sizeText(bytes)}</small>
        </a>
      </li>
    );
  const expandedPrefixes = expandedDirectories(route);
  return (
    <li>
      <button
        aria-expanded={expandedPrefixes.includes(name)}
        onClick={() => replaceRoute({ ...route, open: toggleItem(expandedPrefixes, name) })}
      >
        <span>{label}</span>{" "}
        <small>
          {numberText(keys)} {keys === 1 ? "key" : "keys"}, {sizeText(bytes)}
        </small>
      </button>
      {expandedPrefixes.includes(name) && (
        <div class="branch">
          <KeyTree prefix={name} />
        </div>
      )}
    </li>
  );
}
