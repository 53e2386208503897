shop: {packaged: jar, winner: jar}
