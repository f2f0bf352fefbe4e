// The address is the only store of what a view shows. Two things stay out of it on purpose, so that a link can't turn them on:
// whether editing is allowed, and whether a Secret's data are shown.
import { Observed, useObserved } from "./observed";
import { linkTo, parsePlace, type Place } from "./values/place-text";

const current = new Observed(parsePlace(location.hash));
addEventListener("hashchange", readAddress);

export function usePlace(): Place {
  return useObserved(current);
}

/** Shows another place. The back button returns to the present one. */
export function goTo(place: Place): void {
  location.hash = linkTo(place);
  readAddress();
}

/** Changes a detail of the present place, such as an open directory. The back button skips such steps. */
export function adjustTo(place: Place): void {
  history.replaceState(null, "", linkTo(place));
  readAddress();
}

function readAddress(): void {
  current.set(parsePlace(location.hash));
}
