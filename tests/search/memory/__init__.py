"""Operations on the cluster in memory meet failed calls, mistakes and accidents. One record of harms judges all."""
