shop: {winner: jar-prod, base: jar-prod}
