import assert from "node:assert/strict";
import { test } from "node:test";
import { geoPath } from "d3-geo";
import { lines, type Place, projection } from "./projection.ts";

const PLACES: Record<string, Place> = {
  virginia: [-79.8, 37.4],
  amsterdam: [4.9, 52.4],
  tokyo: [139.7, 35.7],
  sydney: [151.2, -33.9],
  saoPaulo: [-46.6, -23.6],
  frankfurt: [8.7, 50.1],
};

test("wherever regions are, they are in the frame, north is up, and few lines are broken", () => {
  const clusters: [string[], number][] = [
    // These lines surround the pole, so an upright map must break one.
    [["virginia", "amsterdam", "tokyo"], 1],
    [["amsterdam", "frankfurt"], 0],
    [["tokyo", "sydney", "virginia"], 0],
    [["virginia", "amsterdam", "tokyo", "sydney", "saoPaulo"], 3],
  ];
  for (const [names, broken_max] of clusters) {
    for (const size of [
      { width: 1000, height: 500 },
      { width: 340, height: 250 },
    ]) {
      const places = names.flatMap((name) => (PLACES[name] === undefined ? [] : [PLACES[name]]));
      const view = projection(places, size);
      assert.equal(view.rotate()[1], 0);
      for (const place of places) {
        const [x, y] = view(place) ?? [Number.NaN, Number.NaN];
        assert.ok(x > 0 && x < size.width && y > 0 && y < size.height, `${names}: ${place} is at ${x}, ${y}`);
      }
      const path = geoPath(view);
      const pieces = lines(places).map((coordinates) => path({ type: "LineString", coordinates })?.match(/M/g)?.length);
      const broken = pieces.filter((count) => count !== 1).length;
      assert.ok(broken <= broken_max, `${names}: ${broken} lines are broken`);
    }
  }
});
