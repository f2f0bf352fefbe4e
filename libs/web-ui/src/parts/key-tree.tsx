import { keyLabel, numberText, sizeText, type Usage, type UsageEntry } from "@quorate/inspection";
import type { VNode } from "preact";
import { readUsage } from "../gateway/cluster";
import { polled, useLive } from "../loading";
import { adjustTo, usePlace } from "../place";
import { keyRange } from "../values/key-ranges";
import { linkTo, openFolders, pageStarts, placeOfKey, toggled, type Place } from "../values/place-text";
import { Pager } from "./controls";
import { Loaded } from "./loaded";

const EVERY_MS = 15_000;

/** One level of the tree, a page at a time. Deeper levels are read when they are opened. */
export function KeyTree({ prefix }: { readonly prefix: string }): VNode {
  const place = usePlace();
  const from = pageStarts(place, prefix).at(-1) ?? "";
  const usage = useLive(
    polled((signal) => readUsage(prefix, from, signal), { everyMs: EVERY_MS }),
    [prefix, from],
  );
  return (
    <>
      <Pager list={prefix} things="keys" next={usage.value?.next} />
      <Loaded live={usage} to="list these keys">
        {(page) =>
          page.entries.length === 0 ? (
            <p class="quiet">No keys.</p>
          ) : (
            <ul class="tree">
              {ownEntries(page).map((entry) => (
                <Branch key={entry.name} prefix={prefix} place={place} entry={entry} />
              ))}
            </ul>
          )
        }
      </Loaded>
    </>
  );
}

/** The first page also brings the large entries of later pages, for rankings by size. */
function ownEntries({ entries, next }: Usage): readonly UsageEntry[] {
  if (next === undefined) return entries;
  const end = keyRange(next).start;
  // `next` may be the first key of a directory, whose own name comes before it.
  const isLater = ({ name, isPrefix }: UsageEntry): boolean => {
    const { start } = keyRange(name);
    return start >= end || (isPrefix && end.startsWith(start));
  };
  return entries.filter((entry) => !isLater(entry));
}

function Branch({
  prefix,
  place,
  entry,
}: {
  readonly prefix: string;
  readonly place: Place;
  readonly entry: UsageEntry;
}): VNode {
  const { name, isPrefix, keys, bytes } = entry;
  const parent = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const label = keyLabel((name.startsWith(parent) && name.slice(parent.length)) || name);
  if (!isPrefix)
    return (
      <li>
        <a href={linkTo(placeOfKey(place, name))} aria-current={name === place.key}>
          <span>{label}</span> <small>{sizeText(bytes)}</small>
        </a>
      </li>
    );
  const open = openFolders(place);
  return (
    <li>
      <button
        aria-expanded={open.includes(name)}
        onClick={() => adjustTo({ ...place, open: toggled(open, name) })}
      >
        <span>{label}</span>{" "}
        <small>
          {numberText(keys)} {keys === 1 ? "key" : "keys"}, {sizeText(bytes)}
        </small>
      </button>
      {open.includes(name) && (
        <div class="branch">
          <KeyTree prefix={name} />
        </div>
      )}
    </li>
  );
}
