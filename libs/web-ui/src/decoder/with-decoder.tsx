import type { ComponentChildren, VNode } from "preact";
import { polled, useLive } from "../loading";
import { useObservable } from "../observable-value";
import { Loaded } from "../parts/loaded";
import { isDecoderLoaded, loadDecoder } from "./loaded-decoder";

const DECODER = polled(loadDecoder, { needs: "gateway" });

/** Shows its children once values can be decoded. */
export function WithDecoder({ children }: { readonly children: ComponentChildren }): ComponentChildren {
  return useObservable(isDecoderLoaded) ? children : <DecoderLoading />;
}

function DecoderLoading(): VNode {
  return (
    <Loaded live={useLive(DECODER, [])} to="load this view">
      {() => null}
    </Loaded>
  );
}
