import { numberText, shortened, sizeText, type UsageEntry } from "@quorate/inspection";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { readUsage } from "../gateway/cluster";
import { useLoaded } from "../loading";
import { linkTo, type Place } from "../place";
import { Failure } from "./layout";

const EVERY_MS = 15_000;

interface KeyTreeProps {
  readonly prefix: string;
  readonly place: Place;
  /** Rises when the page has changed a key. */
  readonly changes: number;
}

/** One level of the tree, a page at a time. Deeper levels are read when they are opened. */
export function KeyTree(props: KeyTreeProps): VNode {
  const { prefix, changes } = props;
  const [starts, setStarts] = useState<readonly string[]>([]);
  const from = starts.at(-1) ?? "";
  const { value, error } = useLoaded(
    (signal) => readUsage(prefix, from, signal),
    [prefix, from, changes],
    EVERY_MS,
  );
  const next = value?.next;
  return (
    <>
      <Failure to="list these keys" error={error} ifDenied="Enter a prefix that your roles may read." />
      {!value && !error && <p class="quiet">Counting…</p>}
      {value?.entries.length === 0 && <p class="quiet">No keys.</p>}
      <ul class="tree">
        {value?.entries.map((entry) => (
          <Branch key={entry.name} {...props} entry={entry} />
        ))}
      </ul>
      {starts.length > 0 && <button onClick={() => setStarts(starts.slice(0, -1))}>Previous keys</button>}
      {next !== undefined && <button onClick={() => setStarts([...starts, next])}>Next keys</button>}
    </>
  );
}

function Branch({ entry, ...tree }: KeyTreeProps & { readonly entry: UsageEntry }): VNode {
  const { name, isPrefix, keys, bytes } = entry;
  const { prefix, place } = tree;
  const [isOpen, setOpen] = useState(place.key?.startsWith(name) === true);
  const parent = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const label = shortened((name.startsWith(parent) && name.slice(parent.length)) || name);
  if (!isPrefix)
    return (
      <li>
        <a href={linkTo({ ...place, key: name })} aria-current={name === place.key}>
          <span>{label}</span> <small>{sizeText(bytes)}</small>
        </a>
      </li>
    );
  return (
    <li>
      <button aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <span>{label}</span>{" "}
        <small>
          {numberText(keys)} {keys === 1 ? "key" : "keys"}, {sizeText(bytes)}
        </small>
      </button>
      {isOpen && <KeyTree {...tree} prefix={name} />}
    </li>
  );
}
