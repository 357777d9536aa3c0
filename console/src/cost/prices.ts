import { useState } from "preact/hooks";

/** The price of a gigabyte from the visitor's region to each other one, in dollars. This browser keeps it. */
export type Prices = Record<string, number>;

export function usePrices(region: string): [Prices, (to: string, price: number) => void] {
  const place = `lightcone.prices.${region}`;
  const [prices, setPrices] = useState<Prices>(() => read(place));
  const set = (to: string, price: number) => {
    const next = { ...prices, [to]: price };
    setPrices(next);
    localStorage.setItem(place, JSON.stringify(next));
  };
  return [prices, set];
}

export function price(prices: Prices, to: string): number {
  return prices[to] ?? USUAL;
}

function read(place: string): Prices {
  try {
    return JSON.parse(localStorage.getItem(place) ?? "{}") as Prices;
  } catch {
    return {};
  }
}

/** The default of `lightcone cost`. Large clouds charge 0.02 to 0.09 dollars, depending on the continents. */
export const USUAL = 0.05;
export const GIGABYTE = 1e9;
export const MONTH_MS = 30 * 86_400_000;
