import { keyLabel } from "@quorate/inspection";
import { createContext, type ComponentChildren, type VNode } from "preact";
import { useContext } from "preact/hooks";
import { session } from "../gateway/requests";
import { readRights, type Rights } from "../gateway/rights";
import { polled, useLive, type Live } from "../loading";
import { isCovered, namedRanges, type KeyRange, type NamedRange } from "../values/key-ranges";
import { linkTo, type Place } from "../values/place-text";
import { Loaded } from "./loaded";

const RIGHTS = polled(readRights, { everyMs: 30_000, needs: "gateway" });

export const RightsContext = createContext<Live<Rights>>({});

/** Follows the user's rights, for {@link RightsContext}. */
export function useRightsSource(): Live<Rights> {
  return useLive(RIGHTS, [session.user]);
}

/** Waits for the user's rights. Rights that are out of date will do, because the members check each request. */
export function WithRights({
  children,
}: {
  readonly children: (rights: Rights) => ComponentChildren;
}): VNode {
  const rights = useContext(RightsContext);
  return (
    <Loaded live={rights.value ? { value: rights.value } : rights} to="read your roles">
      {children}
    </Loaded>
  );
}

/** Shows its children if the user may read all of a range. Otherwise it asks for nothing, and offers what the user may read. */
export function IfReadable({
  range,
  placeOf = (prefix) => ({ view: "keys", prefix }),
  children,
}: {
  readonly range: KeyRange;
  /** Where the offer of a prefix leads. Default: to its keys. */
  readonly placeOf?: (prefix: string) => Place;
  readonly children: ComponentChildren;
}): VNode {
  const offerOf = (named: NamedRange): ComponentChildren => {
    const label = keyLabel(named.name);
    if (named.kind === "range")
      return `the keys from ${label}${named.end === undefined ? " on" : ` to before ${keyLabel(named.end)}`}, each by its name`;
    return (
      <a href={linkTo(named.kind === "key" ? { view: "keys", key: named.name } : placeOf(named.name))}>
        {label}
      </a>
    );
  };
  return (
    <WithRights>
      {({ readable, granted }) => {
        if (isCovered(range, readable)) return children;
        if (granted.length === 0) return <p>Your roles may not read any key.</p>;
        return (
          <>
            <p>Your roles may read only:</p>
            <ul>
              {namedRanges(granted).map((named) => (
                <li>{offerOf(named)}</li>
              ))}
            </ul>
          </>
        );
      }}
    </WithRights>
  );
}
