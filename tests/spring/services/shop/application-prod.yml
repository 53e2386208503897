shop: {packaged-prod: jar, winner: jar-prod, base: jar-prod}
