import { keyLabel } from "@quorate/inspection";
import { createContext, type ComponentChildren, type VNode } from "preact";
import { useContext } from "preact/hooks";
import { session } from "../gateway/requests";
import { readRights, type Rights } from "../gateway/rights";
import { polled, useLive, type Live } from "../loading";
import { isCovered, namedRanges, type KeyRange, type NamedRange } from "../values/key-ranges";
import { linkTo, type ViewRoute } from "../values/view-route";
import { Loaded } from "./loaded";

const RIGHTS_SOURCE = polled(readRights, { everyMs: 30_000, needs: "gateway" });

export const RightsContext = createContext<Live<Rights>>({});

/** A hook that polls the user's permissions, to provide them through {@link RightsContext}. */
export function useRightsSource(): Live<Rights> {
  return useLive(RIGHTS_SOURCE, [session.user]);
}

/**
 * Renders its children once the user's permissions are loaded. Stale permissions are good enough, because the
 * members authorize each request anyway.
 */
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

/**
 * Renders its children if the user may read the whole key range. Otherwise renders a list of the ranges that
 * the user may read, so that no forbidden request is sent.
 */
export function IfReadable({
  range,
  routeForPrefix = (prefix) => ({ view: "keys", prefix }),
  children,
}: {
  readonly range: KeyRange;
  /** Returns the route that a readable prefix in the list links to. Default: the Keys view of that prefix. */
  readonly routeForPrefix?: (prefix: string) => ViewRoute;
  readonly children: ComponentChildren;
}): VNode {
  const renderRange = (namedRange: NamedRange): ComponentChildren => {
    const label = keyLabel(namedRange.name);
    if (namedRange.kind === "range")
      return `the keys from ${label}${namedRange.end === undefined ? " on" : ` to before ${keyLabel(namedRange.end)}`}, each by its name`;
    return (
      <a
        href={linkTo(
          namedRange.kind === "key"
            ? { view: "keys", key: namedRange.name }
            : routeForPrefix(namedRange.name),
        )}
      >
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
              {namedRanges(granted).map((namedRange) => (
                <li>{renderRange(namedRange)}</li>
              ))}
            </ul>
          </>
        );
      }}
    </WithRights>
  );
}
